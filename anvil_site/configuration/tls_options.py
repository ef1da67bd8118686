"""The options for TLS on the API and console ports."""

from __future__ import annotations

import dataclasses

from anvil_site.configuration.vault_options import VaultOptions


@dataclasses.dataclass(frozen=True, slots=True, kw_only=True)
class TlsOptions(VaultOptions):
    pass
