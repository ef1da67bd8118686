"""The options for signing in with OpenID Connect or LDAP."""

from __future__ import annotations

import dataclasses

from anvil_site.configuration.tls_options import TlsOptions


@dataclasses.dataclass(frozen=True, slots=True, kw_only=True)
class SignInOptions(TlsOptions):
    pass
