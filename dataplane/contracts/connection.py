"""The keys of the ASGI state in which the listener describes a TLS connection. They are absent for plain HTTP."""

from __future__ import annotations

from typing import Final

TLS_VERSION: Final = "tls_version"
"""The negotiated version as `s3:TlsVersion` writes it, such as "1.3"."""
TLS_CIPHER: Final = "tls_cipher"
"""OpenSSL's name of the negotiated cipher suite."""
