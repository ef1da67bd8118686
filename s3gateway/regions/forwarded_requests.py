"""Wraps a client's request for the node of another region, and unwraps it there.

A wrapped request has the receiver's host name and a path below `/_anvil/`, so that a load balancer routes it and does
not cache it under another bucket's URL. One header carries what only the first node knows, such as the client's
address. It is signed with the server key, which all regions share. The receiver still verifies the client's signature.
"""

from __future__ import annotations

import base64
import hmac
import json
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple
from urllib.parse import quote

from s3gateway.http.client_address import FORWARDED, ClientOrigin
from s3gateway.http.errors import S3Error
from s3gateway.http.request import S3Request
from s3gateway.regions.relay_header import MAX_AGE_SECONDS, RELAY_HEADER, RELAY_TLS_HEADER
from s3gateway.routing.router import COPY_SOURCE

PATH_PREFIX: Final = b"/_anvil/"
"""The start of the paths that regions use among themselves. It is not a bucket's name, so older nodes reject them."""
HOP_BY_HOP: Final = frozenset({b"connection", b"keep-alive", b"proxy-connection", b"te", b"trailer", b"upgrade"})
"""The headers that a proxy must not forward (RFC 9110, section 7.6.1)."""
DROPPED_HEADERS: Final = frozenset({b"expect", b"transfer-encoding", b"http2-settings", RELAY_HEADER, RELAY_TLS_HEADER})
_ENCLOSED_HEADERS: Final = HOP_BY_HOP | {b"host", *FORWARDED}
"""The headers that travel inside the signed one, because they may change on the way and a client may sign them."""
_LABEL: Final = b"anvil forwarding between regions 1"


class UntrustedClaimError(Exception):
    """A node of this deployment has not signed the claim, or not recently. The message says what to check."""


class RegionKeys:
    """The keys with which the regions sign for each other. The first one signs, and all are accepted."""

    def __init__(self, current_id: str, server_keys: Mapping[str, bytes]) -> None:
        ordered = sorted(server_keys, key=lambda key_id: key_id != current_id)
        self._keys = tuple(hmac.digest(server_keys[key_id], _LABEL, "sha256") for key_id in ordered)

    def sign(self, *parts: bytes) -> bytes:
        """Return a signature. The first part must name its purpose."""
        return _signature(self._keys[0], parts)

    def is_signed(self, signature: bytes, *parts: bytes) -> bool:
        return any(hmac.compare_digest(signature, _signature(key, parts)) for key in self._keys)

    def seal(self, claim: Sequence[Any], subject: Sequence[bytes], now_seconds: float) -> bytes:
        """Return a header value with the JSON values `claim`, which is valid only for the request `subject`."""
        text = base64.b64encode(json.dumps([int(now_seconds), *claim], separators=(",", ":")).encode())
        return text + b" " + self.sign(*subject, text)

    def open(self, value: bytes, subject: Sequence[bytes], now_seconds: float) -> list[Any]:
        """Return the claim that `seal` has put into a header value. Raises `UntrustedClaimError`."""
        text, _, signature = value.partition(b" ")
        if not self.is_signed(signature, *subject, text):
            raise UntrustedClaimError(
                "its signature is wrong. Give all regions the same server keys, and let no proxy change the URL"
            )
        signed_at, *claim = json.loads(base64.b64decode(text))
        if (skew := abs(now_seconds - signed_at)) > MAX_AGE_SECONDS:
            raise UntrustedClaimError(
                f"the clocks differ by {skew:.0f} seconds, and {MAX_AGE_SECONDS} are allowed. Correct them"
            )
        return list(claim)


def _signature(key: bytes, parts: Iterable[bytes]) -> bytes:
    return hmac.digest(key, b"".join(b"%d:%s" % (len(part), part) for part in parts), "sha256").hex().encode()


class Routing(NamedTuple):
    """How the first node has understood a request. The regions may have different domains."""

    host_bucket: str = ""
    """The bucket that the Host header names, or "" for a path-style request."""
    is_website: bool = False
    reads_source: bool = False
    """Whether the request is a copy, of which the receiver only sends the source."""
    native_credentials: Sequence[str] = ()
    """The credentials, if that copy is a call of the native API."""


class WrappedRequest(NamedTuple):
    method: str
    target: bytes
    headers: dict[bytes, bytes]
    reads_source: bool = False

    @property
    def is_repeatable(self) -> bool:
        return self.reads_source or self.method in ("GET", "HEAD")


def wrap(
    keys: RegionKeys, request: S3Request, origin: ClientOrigin, routing: Routing, now_seconds: float
) -> WrappedRequest:
    """Return what to send to the other region."""
    sent, enclosed = {}, {}
    for name, value in request.sent_headers.items():
        if name in DROPPED_HEADERS:
            continue
        # The HTTP client can only send UTF-8, and the request for a source has no body.
        if name in _ENCLOSED_HEADERS or not value.isascii() or (routing.reads_source and name == b"content-length"):
            enclosed[name.decode("latin-1")] = value.decode("latin-1")
        else:
            sent[name] = value
    host = quote(request.sent_headers.get(b"host", b""), safe="").encode()
    path = b"%s%s-%s%s" % (PATH_PREFIX, b"website" if routing.is_website else b"s3", host, request.raw_path)
    # The method is enclosed because a cache may turn HEAD into GET.
    claim = (request.method, request.client_host, request.scheme, origin, routing, enclosed)
    sent[RELAY_HEADER] = keys.seal(claim, _subject(request.raw_path, request.raw_query, sent), now_seconds)
    return WrappedRequest(request.method, with_query(path, request), sent, routing.reads_source)


def with_query(path: bytes, request: S3Request) -> bytes:
    return path + b"?" + request.raw_query if request.raw_query else path


def unwrap(keys: RegionKeys, request: S3Request, now_seconds: float) -> Routing:
    """Turn a wrapped request into the client's. Raises ServiceUnavailable unless a node has wrapped it."""
    path = b"/" + request.raw_path.removeprefix(PATH_PREFIX).partition(b"/")[2]
    subject = _subject(path, request.raw_query, request.headers)
    try:
        method, peer, scheme, origin, routing, enclosed = keys.open(request.headers[RELAY_HEADER], subject, now_seconds)
    except UntrustedClaimError as error:
        raise S3Error("ServiceUnavailable", f"The bucket's region refused the forwarded request: {error}.") from None
    headers = {name: value for name, value in request.headers.items() if name not in _ENCLOSED_HEADERS}
    del headers[RELAY_HEADER]
    headers |= {name.encode("latin-1"): value.encode("latin-1") for name, value in enclosed.items()}
    request.headers = request.sent_headers = headers
    request.method, request.raw_path, request.client_host = method, path, peer
    request.adopt_origin(ClientOrigin(*origin), scheme)
    return Routing(*routing)


def _subject(path: bytes, query: bytes, headers: Mapping[bytes, bytes]) -> tuple[bytes, ...]:
    return b"request", path, query, headers.get(b"authorization", b""), headers.get(COPY_SOURCE, b"")
