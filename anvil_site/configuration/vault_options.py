"""The options for keys that are kept in Vault or OpenBao."""

from __future__ import annotations

import dataclasses

from anvil_site.configuration.data_options import DataOptions


@dataclasses.dataclass(frozen=True, slots=True, kw_only=True)
class VaultOptions(DataOptions):
    pass
