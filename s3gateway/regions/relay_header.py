"""Signs and verifies the header that marks a forwarded request in a region with nodes of 0.4.0.

The header is authenticated with the cluster secret. It only conveys the client's address and that the request was
forwarded, so the receiver still verifies the client's own signature. The header's signature covers the request, which
prevents its reuse for another one. `forwarded_requests.py` has the format of later nodes.
"""

from __future__ import annotations

import hashlib
import hmac
import logging
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from s3gateway.http.client_address import FORWARDED, ClientOrigin
from s3gateway.http.request import S3Request

logger = logging.getLogger("s3gateway.regions.relay_header")

RELAY_HEADER: Final = b"x-anvil-relayed"
RELAY_TLS_HEADER: Final = b"x-anvil-relayed-tls"
"""The client's TLS version. It has its own header, because older nodes reject a relay header with more fields."""
MAX_AGE_SECONDS: Final = 300
"""The maximum age of a relay header. It allows for clock skew between regions and limits replay."""

_LABEL: Final = b"anvil relay between regions 1"


@dataclass(slots=True)
class RelayKeys:
    """The keys derived from the cluster secrets. The first, current one signs, and all are accepted."""

    keys: tuple[bytes, ...] = field(repr=False)

    @classmethod
    def of(cls, *secrets: str) -> RelayKeys:
        return cls(tuple(hmac.digest(secret.encode(), _LABEL, hashlib.sha256) for secret in secrets))

    def replace(self, secrets: Sequence[str]) -> None:
        self.keys = self.of(*secrets).keys

    def mark(self, request: S3Request, origin: ClientOrigin, now_seconds: float) -> bytes:
        """Return the relay header's value: timestamp, client address, TLS flag and signature."""
        claim = b"%d %s %d" % (now_seconds, (origin.address or "-").encode(), bool(origin.secure))
        return claim + b" " + _sign(self.keys[0], request, claim)

    def mark_tls(self, request: S3Request, mark: bytes, version: str) -> bytes:
        """Return the value of the TLS header, which is valid only together with the relay header `mark`."""
        return version.encode() + b" " + _sign(self.keys[0], request, mark + b" " + version.encode())

    def headers(self, request: S3Request, origin: ClientOrigin, now_seconds: float) -> dict[bytes, bytes]:
        """Return the headers to add. With `Forwarded`, a node that lacks the secret does not trust the peer."""
        mark = self.mark(request, origin, now_seconds)
        headers = {RELAY_HEADER: mark, b"forwarded": b"for=unknown"}
        if origin.tls_version:
            headers[RELAY_TLS_HEADER] = self.mark_tls(request, mark, origin.tls_version)
        return headers

    def _read_tls(self, request: S3Request) -> str:
        version, _, signature = request.headers.get(RELAY_TLS_HEADER, b"").partition(b" ")
        claim = request.headers[RELAY_HEADER] + b" " + version
        return version.decode() if version and self._is_signed(request, claim, signature) else ""

    def _is_signed(self, request: S3Request, claim: bytes, signature: bytes) -> bool:
        return any(hmac.compare_digest(signature, _sign(key, request, claim)) for key in self.keys)

    def recognize(self, request: S3Request, now_seconds: float) -> None:
        """Remove the relay header and apply its origin to the request. If it is not valid, the origin is unknown."""
        origin = self.read(request.headers[RELAY_HEADER], request, now_seconds)
        if origin is None:
            logger.warning("Ignored the origin of a request from another region: invalid or expired signature")
            request.adopt_origin(ClientOrigin(None, None), request.scheme)
        else:
            origin = origin._replace(tls_version=self._read_tls(request))
            request.adopt_origin(origin, "https" if origin.secure else "http")
        removed = (RELAY_HEADER, RELAY_TLS_HEADER, *FORWARDED)
        request.headers = {name: value for name, value in request.headers.items() if name not in removed}

    def read(self, value: bytes, request: S3Request, now_seconds: float) -> ClientOrigin | None:
        """Return the origin in a relay header, or None if the header is forged, expired or for another request."""
        claim, _, signature = value.rpartition(b" ")
        parts = claim.split(b" ")
        if len(parts) != 3 or not self._is_signed(request, claim, signature):
            return None
        if abs(now_seconds - int(parts[0])) > MAX_AGE_SECONDS:
            return None
        address = parts[1].decode()
        return ClientOrigin(None if address == "-" else address, parts[2] == b"1")


def _sign(key: bytes, request: S3Request, claim: bytes) -> bytes:
    lines = (
        claim,
        request.method.encode(),
        request.headers.get(b"host", b""),
        request.raw_path,
        request.raw_query,
        request.headers.get(b"authorization", b""),
    )
    return hmac.digest(key, b"\n".join(lines), hashlib.sha256).hex().encode()
