"""Validates and parses the header list of an HTTP/2 request (RFC 9113, 8.2 and 8.3).

The validation in `h2` closes the connection on a malformed request, which affects many clients behind a proxy. With
this module, only the offending stream is reset.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any, Final, NamedTuple

from hpack.table import HeaderTable

from anvil_http.http2.grpc_wire import is_call
from anvil_http.limits import ListenerLimits

is_valid_host = re.compile(rb"(?:\[[\w.~%:-]+\]|[\w.~%!$&'()*+,;=-]*)(?::[0-9]*)?").fullmatch
"""Match `uri-host [ ":" port ]` (RFC 9110, 7.2)."""
_TOKEN = re.compile(rb"[!#$%&'*+\-.^_`|~0-9a-z]+").fullmatch
_METHOD = re.compile(rb"[!#$%&'*+\-.^_`|~0-9A-Za-z]+").fullmatch
_FORBIDDEN_BYTES = re.compile(rb"[\0\r\n]").search
_TARGET = re.compile(rb"[\x21-\x7e\x80-\xff]+").fullmatch
_COMMON_NAMES: Final = frozenset(name for name, _ in HeaderTable.STATIC_TABLE if name[:1] != b":") | {
    b"te", b"x-request-id", b"grpc-accept-encoding", b"x-amz-date", b"x-amz-content-sha256"
}  # fmt: skip
"""Common header names, which need no validation."""
_CONNECTION_NAMES = frozenset((b"connection", b"proxy-connection", b"keep-alive", b"transfer-encoding", b"upgrade"))
_PSEUDO_NAMES = frozenset((b":method", b":scheme", b":authority", b":path"))
Headers = list[tuple[bytes, bytes]]
REQUEST_ID: Final = b"x-request-id"


class MalformedRequest(ValueError):
    """A request is malformed, and its stream must be reset with PROTOCOL_ERROR."""


class OversizedRequest(MalformedRequest):
    """The head exceeds a limit. The stream gets an error response instead of a reset."""

    def __init__(self, message: str, status: int, *, is_grpc: bool) -> None:
        super().__init__(message)
        self.status = status
        self.is_grpc = is_grpc


class RequestHead(NamedTuple):
    """The parsed method, target and headers of an HTTP/2 request.

    `headers` includes `host` and no pseudo-headers. `raw_path` is not decoded and has no query. `:scheme` is
    deliberately omitted: the client chooses it, so it is no evidence of TLS.
    """

    method: str
    raw_path: bytes
    query: bytes
    headers: Headers
    content_length: int | None
    expects_continue: bool
    content_type: bytes
    kept: dict[str, Any]
    """A cache for handlers, shared by the connection's requests with identical headers."""
    request_id: bytes = b""
    """The X-Request-Id value, if it was separated from `headers` so that the rest could be cached."""

    @property
    def all_headers(self) -> Headers:
        return [*self.headers, (REQUEST_ID, self.request_id)] if self.request_id else self.headers


def parse_request_head(block: Sequence[tuple[bytes, bytes]]) -> RequestHead:
    pseudo, headers = _split(block)
    method, scheme, target = pseudo.get(b":method"), pseudo.get(b":scheme"), pseudo.get(b":path")
    if not method or not scheme or not target:
        raise MalformedRequest(":method, :scheme and :path are needed")
    if not _METHOD(method) or method == b"CONNECT":
        raise MalformedRequest(f"the method {method!r} is not served")
    if not _TARGET(target) or not (target.startswith(b"/") or target == b"*"):
        raise MalformedRequest(f"{target!r} is not a path")
    special = _check_fields(headers)
    host, authority = special.get(b"host"), pseudo.get(b":authority")
    if host is None and authority is None:
        raise MalformedRequest("neither :authority nor host")
    if host is not None and authority is not None and host != authority:
        raise MalformedRequest(f":authority {authority!r} and host {host!r} differ")
    if host is None:
        headers.insert(0, (b"host", authority or b""))
    raw_path, _, query = target.partition(b"?")
    content_type = special.get(b"content-type", b"")
    # gRPC clients put their whole target, such as a list of addresses, into :authority. No service reads it.
    if not is_valid_host(host or authority or b"") and not is_call(method.decode("ascii"), query, content_type):
        raise MalformedRequest(f"{host or authority!r} is not a valid host")
    length = special.get(b"content-length")
    return RequestHead(
        method=method.decode("ascii"),
        raw_path=raw_path,
        query=query,
        headers=headers,
        content_length=None if length is None else int(length),
        expects_continue=special.get(b"expect", b"").lower() == b"100-continue",
        content_type=content_type,
        kept={},
    )


def oversized_error(head: RequestHead, limits: ListenerLimits) -> OversizedRequest:
    """Return the error for a head that exceeds the limit on its size or on the number of headers."""
    message = f"The head of a request may have at most {limits.header_bytes} bytes and {limits.header_count} headers."
    status = 414 if len(head.raw_path) + len(head.query) > limits.header_bytes else 431
    return OversizedRequest(message, status, is_grpc=is_call(head.method, head.query, head.content_type))


def check_trailers(block: Sequence[tuple[bytes, bytes]]) -> None:
    pseudo, headers = _split(block)
    if pseudo:
        raise MalformedRequest("pseudo headers in trailers")
    _check_fields(headers)


def _split(block: Sequence[tuple[bytes, bytes]]) -> tuple[dict[bytes, bytes], Headers]:
    pseudo: dict[bytes, bytes] = {}
    headers: Headers = []
    for name, value in block:
        if name[:1] != b":":
            headers.append((name, value))
        elif headers or name in pseudo or name not in _PSEUDO_NAMES:
            raise MalformedRequest(f"the pseudo header {name!r} is unknown, late or there twice")
        else:
            pseudo[name] = value
    if _FORBIDDEN_BYTES(b"".join([value for _, value in block])):
        raise MalformedRequest("a header value holds CR, LF or NUL")
    return pseudo, headers


_SPECIAL = frozenset((b"host", b"content-length", b"expect", b"content-type", b"te", b"cookie"))


def _check_fields(headers: Headers) -> dict[bytes, bytes]:
    """Validate the headers and return those that the listener interprets. Join split cookies (RFC 9113, 8.2.3)."""
    special: dict[bytes, bytes] = {}
    cookies = 0
    for name, value in headers:
        if name in _CONNECTION_NAMES or (name not in _COMMON_NAMES and not _TOKEN(name)):
            raise MalformedRequest(f"the header name {name!r} is not allowed in HTTP/2")
        if value[:1] in (b" ", b"\t") or value[-1:] in (b" ", b"\t"):
            raise MalformedRequest(f"the value of {name!r} begins or ends with white space")
        if name not in _SPECIAL:
            continue
        if name == b"cookie":
            cookies += 1
        elif name in special and (name == b"host" or value != special[name]):
            raise MalformedRequest(f"{name!r} is there twice")
        else:
            special[name] = value
    length = special.get(b"content-length", b"0")
    if not length.isdigit() or len(length) > 19:
        raise MalformedRequest(f"content-length {length!r} is not a number of bytes")
    if special.get(b"te", b"trailers").lower() != b"trailers":
        raise MalformedRequest("te may only ask for trailers")
    if cookies > 1:
        joined = b"; ".join([value for name, value in headers if name == b"cookie"])
        headers[:] = [field for field in headers if field[0] != b"cookie"]
        headers.append((b"cookie", joined))
    return special
