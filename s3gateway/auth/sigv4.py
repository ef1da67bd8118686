"""Builds canonical requests and verifies their Signature Version 4 signatures.

Two rules are specific to S3: the path is signed as sent (encoded once and never normalised), and the payload hash is
the value of x-amz-content-sha256. See "Authenticating Requests (AWS Signature Version 4)" in the AWS S3 API reference.
"""

from __future__ import annotations

import hashlib
import hmac
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import lru_cache
from itertools import product
from operator import itemgetter
from typing import NamedTuple

from anvil.s3.signature import string_to_sign
from s3gateway.http.errors import S3Error
from s3gateway.http.memo import MEMO_LIMIT
from s3gateway.http.percent import canonical_component, canonical_path
from s3gateway.http.request import S3Request
from s3gateway.http.unread_body import may_have_body

_SPACE, _TAB = b" \t"
_BLOCK_BYTES = 64
_INNER, _OUTER = (bytes(byte ^ mask for byte in range(256)) for mask in (0x36, 0x5C))
_REMOVED_BY_PROXIES = {b"expect": b"100-continue", b"transfer-encoding": b"chunked"}
"""Headers that end at the next hop, with the only value that clients send."""
_ACCEPT_ENCODING, _CONTENT_LENGTH = b"accept-encoding", b"content-length"
_USUAL_ENCODINGS = (b"identity", b"gzip", b"gzip, deflate")
_MAX_RESTORED_BYTES = 8192
"""The largest canonical request whose headers and method are restored. It bounds the cost of a wrong signature."""


class SignedForHead(S3Error):
    """A GET has the signature of a HEAD request, probably because a cache has changed its method."""


class CredentialScope(NamedTuple):
    """The parts of a credential such as `AKID/20130524/us-east-1/s3/aws4_request`. `text` omits the access key."""

    access_key: str
    date: str
    region: str
    service: str
    terminator: str
    text: str


class SignedHeaders(NamedTuple):
    """The signed header list in three forms: as sent, as ordered names, and as a set for lookups."""

    raw: bytes
    names: tuple[bytes, ...]
    known: frozenset[bytes]


@dataclass(slots=True)
class SignatureClaim:
    """A request's Version 4 signature, parsed but not yet verified."""

    scope: CredentialScope
    signed_headers: SignedHeaders
    signature: str
    amz_date: str
    """The timestamp on the second line of the string to sign, such as `20130524T000000Z`."""
    signed_at: float
    """The signing time in Unix seconds."""
    payload_hash: bytes
    query: bytes
    """The raw query without the signature itself."""
    expires_seconds: int | None = None
    """The lifetime of a presigned URL, or None for a header signature."""


def canonical_query(raw: bytes, *, reencode: bool = False, by_name: bool = False) -> bytes:
    """Return the query with its parameters sorted by name and then by value.

    With `reencode`, they are first decoded and encoded again by S3's rules. With `by_name`, the values of a repeated
    name keep their order, which matches Go's `url.Values.Encode` and minio-go's signatures.
    """
    if not raw:
        return b""
    pairs = []
    for item in raw.split(b"&"):
        if not item:
            continue
        name, _, value = item.partition(b"=")
        if reencode:
            name, value = canonical_component(name), canonical_component(value)
        pairs.append((name, value))
    if len(pairs) > 1:
        pairs.sort(key=itemgetter(0) if by_name else None)
    return b"&".join([b"%s=%s" % pair for pair in pairs])


def canonical_headers(headers: Mapping[bytes, bytes], names: tuple[bytes, ...]) -> bytes:
    lines: list[bytes] = []
    for name in names:
        value = headers.get(name)
        if value is None:
            value = _REMOVED_BY_PROXIES.get(name, b"")
        lines += (name, b":", b" ".join(value.split()) if _SPACE in value or _TAB in value else value, b"\n")
    return b"".join(lines)


def canonical_request(claim: SignatureClaim, method: str, path: bytes, query: bytes, headers: bytes) -> bytes:
    """Assemble the canonical request. `path`, `query` and `headers` must already be in canonical form."""
    return b"\n".join((method.encode(), path, query, headers, claim.signed_headers.raw, claim.payload_hash))


def verify(request: S3Request, claim: SignatureClaim, key: bytes) -> None:
    """Verify that `claim` is a signature of `request` with `key`.

    The request is first tried exactly as sent. Equivalent ones are tried next, because some clients sign S3's encoding
    but send another, and proxies re-encode URLs and change headers. Raises SignatureDoesNotMatch with the computed
    values, as a `SignedForHead` if only the method differs.
    """
    headers = canonical_headers(request.headers, claim.signed_headers.names)
    query = canonical_query(claim.query)
    first = canonical_request(claim, request.method, request.raw_path, query, headers)
    if _signature_matches(claim, key, first):
        return
    may_restore = len(first) <= _MAX_RESTORED_BYTES
    originals = _original_headers(request, claim.signed_headers) if may_restore else [{}]
    methods = ("GET", "HEAD") if request.method == "GET" and may_restore else (request.method,)
    for method, (path, query), original in product(methods, _equivalent_urls(request, claim), originals):
        for headers in _header_encodings({**request.headers, **original}, claim.signed_headers.names):
            canonical = canonical_request(claim, method, path, query, headers)
            if canonical == first or not _signature_matches(claim, key, canonical):
                continue
            if method != request.method:
                message = "This GET is signed as HEAD. If a cache has changed the method, let it forward HEAD."
                raise SignedForHead("SignatureDoesNotMatch", message, fields=_computed_values(claim, first))
            if _CONTENT_LENGTH in original:
                request.headers = {**request.headers, _CONTENT_LENGTH: original[_CONTENT_LENGTH]}
            return
    raise S3Error("SignatureDoesNotMatch", _proxy_advice(request, claim), fields=_computed_values(claim, first))


def _signature_matches(claim: SignatureClaim, key: bytes, canonical: bytes) -> bool:
    text = string_to_sign(claim.amz_date, claim.scope.text, canonical)
    return hmac.compare_digest(_hmac_sha256(key, text).hex().encode(), claim.signature.encode())


def _hmac_sha256(key: bytes, text: bytes) -> bytes:
    """Compute HMAC-SHA-256, caching the part that depends only on the key, since a client uses one key all day."""
    inner, outer = _hmac_states(key)
    inner, outer = inner.copy(), outer.copy()
    inner.update(text)
    outer.update(inner.digest())
    return outer.digest()


@lru_cache(maxsize=MEMO_LIMIT)
def _hmac_states(key: bytes) -> tuple[hashlib._Hash, hashlib._Hash]:
    """Return the inner and outer SHA-256 states of RFC 2104 after the key block. `key` is a digest, so it fits."""
    block = key.ljust(_BLOCK_BYTES, b"\0")
    return hashlib.sha256(block.translate(_INNER)), hashlib.sha256(block.translate(_OUTER))


def _equivalent_urls(request: S3Request, claim: SignatureClaim) -> Iterator[tuple[bytes, bytes]]:
    """Yield the path and the canonical query in each equivalent encoding, beginning with the one that was sent."""
    paths = dict.fromkeys((request.raw_path, canonical_path(request.raw_path)))
    queries = dict.fromkeys(
        canonical_query(claim.query, reencode=reencode, by_name=by_name)
        for by_name in (False, True)
        for reencode in (False, True)
    )
    return product(paths, queries)


def _original_headers(request: S3Request, signed: SignedHeaders) -> list[dict[bytes, bytes]]:
    """Return the sets of values that a proxy may have removed or replaced. None of them changes what a request does."""
    originals: list[dict[bytes, bytes]] = [{}]
    if _CONTENT_LENGTH in signed.known and _CONTENT_LENGTH not in request.headers and not may_have_body(request):
        originals.append({_CONTENT_LENGTH: b"0"})
    if _ACCEPT_ENCODING in signed.known:
        originals += [each | {_ACCEPT_ENCODING: value} for each in originals for value in _USUAL_ENCODINGS]
    return originals


def _header_encodings(headers: Mapping[bytes, bytes], names: tuple[bytes, ...]) -> Iterator[bytes]:
    yield (canonical := canonical_headers(headers, names))
    if not _is_utf8(canonical):  # Botocore and others sign header values as UTF-8 but send Latin-1.
        yield canonical.decode("latin-1").encode()


def _is_utf8(data: bytes) -> bool:
    try:
        data.decode()
    except UnicodeDecodeError:
        return False
    return True


def _proxy_advice(request: S3Request, claim: SignatureClaim) -> str:
    """Return a message that names the signed headers which have not arrived, or "" for S3's usual one."""
    missing = [name for name in claim.signed_headers.names if name not in request.headers]
    if not (names := b", ".join(name for name in missing if name not in _REMOVED_BY_PROXIES)):
        return ""
    return (
        f"The signature does not match, and the request lacks the signed headers {names[:200].decode('latin-1')}. "
        "Send them, and check that no proxy or cache removes them."
    )


def _computed_values(claim: SignatureClaim, canonical: bytes) -> dict[str, str]:
    text = string_to_sign(claim.amz_date, claim.scope.text, canonical)
    return {
        "AWSAccessKeyId": claim.scope.access_key,
        "StringToSign": text.decode(),
        "SignatureProvided": claim.signature,
        "StringToSignBytes": text.hex(" "),
        "CanonicalRequest": canonical.decode("utf-8", "replace"),
        "CanonicalRequestBytes": canonical.hex(" "),
    }
