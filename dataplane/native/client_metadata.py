"""The metadata keys in which the listener passes a call's origin to the servicers.

The listener strips these keys from incoming metadata, so clients cannot forge them.
"""

from __future__ import annotations

from typing import Final

PREFIX: Final = "anvil-client-"
ADDRESS: Final = f"{PREFIX}address"
SCHEME: Final = f"{PREFIX}scheme"
TLS_VERSION: Final = f"{PREFIX}tls-version"
AGENT: Final = f"{PREFIX}agent"
NEEDS_TLS: Final = f"{PREFIX}needs-tls"
"""Present if the region that has forwarded the call had to use TLS. It does not prove that the client has."""
