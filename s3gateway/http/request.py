"""Parses an ASGI scope into an `S3Request`, preserving every byte that may have been signed.

Values are decoded on demand, so the hot path decodes only what it uses.
"""

from __future__ import annotations

from collections.abc import Iterable, KeysView, Mapping
from typing import Any, NamedTuple
from urllib.parse import quote

from dataplane.contracts.connection import TLS_CIPHER, TLS_VERSION
from s3gateway.http.errors import S3Error
from s3gateway.http.percent import decode_query_component

Header = tuple[bytes, bytes]


class QueryParams:
    """An ordered multimap of decoded query parameters."""

    __slots__ = ("_first", "pairs")

    def __init__(self, pairs: tuple[tuple[str, str], ...]) -> None:
        self.pairs = pairs
        first: dict[str, str] = {}
        for name, value in pairs:
            first.setdefault(name, value)
        self._first = first

    def __contains__(self, name: object) -> bool:
        return name in self._first

    def __bool__(self) -> bool:
        return bool(self.pairs)

    @property
    def names(self) -> KeysView[str]:
        return self._first.keys()

    def get(self, name: str, default: str = "") -> str:
        """Return the first value of `name`, or `default`. A parameter without `=` has an empty value."""
        return self._first.get(name, default)

    def find(self, name: str) -> str | None:
        return self._first.get(name)


EMPTY_QUERY = QueryParams(())


def parse_query(raw: bytes, limit: int) -> QueryParams:
    """Decode a query string such as `a=1&b&c=%20`.

    Raises InvalidURI for malformed escapes, invalid UTF-8 or more than `limit` parameters. Raises InvalidArgument for
    NUL, which cannot occur in a key, prefix, ID or database text.
    """
    if not raw:
        return EMPTY_QUERY
    items = raw.split(b"&", limit)
    if len(items) > limit:
        raise S3Error("InvalidURI", f"More than {limit} query parameters were sent.")
    if b"%00" in raw or b"\0" in raw:
        raise S3Error("InvalidArgument", "A query parameter cannot hold the NUL character.")
    pairs = []
    for item in items:
        if item:
            name, _, value = item.partition(b"=")
            pairs.append((decode_query_component(name), decode_query_component(value)))
    return QueryParams(tuple(pairs))


class SignatureInfo(NamedTuple):
    """How a request was authenticated, in the terms of S3's condition keys."""

    auth_type: str
    """The location of the signature: REST-HEADER, REST-QUERY-STRING or POST."""
    version: str
    """The signature version: AWS4-HMAC-SHA256, or AWS for Version 2."""
    age_seconds: float | None = None
    """The age when the request arrived. None if it is unknown: URLs and forms of Version 2 have no signing time."""
    payload_hash: bytes = b""
    """The value of x-amz-content-sha256 that the signature covers, if any."""


class S3Request:
    """The request line and headers of an S3 request.

    `headers` maps lowercase names to raw values. Repeated headers are joined with commas, as SigV4 requires.
    """

    __slots__ = (
        "_query",
        "client_host",
        "depends_on_client",
        "headers",
        "http_version",
        "method",
        "query_limit",
        "raw_path",
        "raw_query",
        "relayed_from",
        "scheme",
        "sent_headers",
        "signature",
        "tls_cipher",
        "tls_version",
    )

    def __init__(
        self,
        method: str,
        raw_path: bytes,
        raw_query: bytes,
        headers: Mapping[bytes, bytes],
        *,
        client_host: str = "",
        scheme: str = "http",
        tls_version: str = "",
        tls_cipher: str = "",
        http_version: str = "1.1",
        query_limit: int = 256,
    ) -> None:
        self.method = method
        self.raw_path = raw_path
        self.raw_query = raw_query
        self.headers = headers
        self.sent_headers = headers
        """The headers as received. `headers` also includes those taken from the query of a presigned URL."""
        self.relayed_from: tuple[str | None, bool | None, str] | None = None
        """The client's origin, if a node in another region forwarded the request."""
        self.signature: SignatureInfo | None = None
        """The details of the S3 signature, set once it has been verified."""
        self.depends_on_client = False
        """Whether a policy has asked for the time, or for the client's address, referrer or user agent."""
        self.client_host = client_host
        self.scheme = scheme
        self.tls_version = tls_version
        """The TLS version of the connection, or "" if it is unencrypted or unknown."""
        self.tls_cipher = tls_cipher
        self.http_version = http_version
        self.query_limit = query_limit
        self._query: QueryParams | None = None if raw_query else EMPTY_QUERY

    @classmethod
    def from_scope(cls, scope: Mapping[str, Any], query_limit: int = 256) -> S3Request:
        client, state = scope.get("client"), scope.get("state")
        return cls(
            scope["method"],
            scope["raw_path"],
            scope["query_string"],
            join_headers(scope["headers"]),
            client_host=client[0] if client else "",
            scheme=scope.get("scheme", "http"),
            tls_version=state.get(TLS_VERSION, "") if state else "",
            tls_cipher=state.get(TLS_CIPHER, "") if state else "",
            http_version=scope.get("http_version", "1.1"),
            query_limit=query_limit,
        )

    def with_encoded_path(self) -> S3Request:
        """Return the request with its path encoded a second time, which is how services other than S3 sign it."""
        return S3Request(self.method, quote(self.raw_path, safe="/~").encode(), self.raw_query, self.headers)

    def without_query(self) -> S3Request:
        request = S3Request(
            self.method,
            self.raw_path,
            b"",
            self.headers,
            client_host=self.client_host,
            scheme=self.scheme,
            tls_version=self.tls_version,
            tls_cipher=self.tls_cipher,
            http_version=self.http_version,
        )
        request.relayed_from = self.relayed_from
        return request

    def adopt_origin(self, origin: tuple[str | None, bool | None, str], scheme: str) -> None:
        """Describe the client's connection to another region instead of the one between the regions."""
        self.relayed_from = origin
        self.client_host, self.scheme = origin[0] or self.client_host, scheme
        self.tls_version, self.tls_cipher = origin[2], ""

    @property
    def query(self) -> QueryParams:
        parsed = self._query
        if parsed is None:
            parsed = self._query = parse_query(self.raw_query, self.query_limit)
        return parsed

    @property
    def security_token(self) -> str:
        """The session token of a temporary credential, or "" if the request has none."""
        if not self.raw_query and b"x-amz-security-token" not in self.headers:
            return ""
        return self.header(b"x-amz-security-token") or next(
            (value for name, value in self.query.pairs if value and name.lower() == "x-amz-security-token"), ""
        )

    def header(self, name: bytes) -> str | None:
        """Return the stripped text of a header, or None if it is absent.

        `name` must be lowercase. The value is decoded as UTF-8 if possible and as Latin-1 otherwise.
        """
        value = self.headers.get(name)
        return None if value is None else header_text(value)


def header_text(value: bytes) -> str:
    return raw_header_text(value).strip()


def raw_header_text(value: bytes) -> str:
    """Decode a header value as UTF-8, which S3 clients use for user metadata, falling back to HTTP's Latin-1."""
    try:
        return value.decode()
    except UnicodeDecodeError:
        return value.decode("latin-1")


def join_headers(lines: Iterable[Header]) -> dict[bytes, bytes]:
    lines = lines if isinstance(lines, list) else list(lines)
    joined = dict(lines)
    if len(joined) != len(lines):
        joined = {}
        for name, value in lines:
            joined[name] = joined[name] + b"," + value if name in joined else value
    return joined
