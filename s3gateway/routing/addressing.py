"""Extracts the bucket and key from path-style and virtual-hosted-style requests.

The raw path is percent-decoded but not normalised, so `a//b`, `a/../b` and `x/` are ordinary keys.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from s3gateway.http.errors import S3Error
from s3gateway.http.memo import Memo
from s3gateway.http.percent import decode
from s3gateway.http.request import S3Request
from s3gateway.routing.spec import ResourceScope
from s3gateway.settings import MAX_KEY_BYTES

RESERVED_PREFIX = "_anvil/"
"""The key prefix reserved for Anvil itself. It applies to every bucket and every caller."""

_BUCKET_NAME = re.compile(r"(?!.*\.\.)(?!\d+\.\d+\.\d+\.\d+\Z)[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]", re.ASCII)


class RequestAddress(NamedTuple):
    scope: ResourceScope
    bucket: str
    key: str
    virtual_host: bool


SERVICE_ADDRESS = RequestAddress(ResourceScope.SERVICE, "", "", False)


def check_bucket_name(name: str) -> str:
    """Return `name` if it is a syntactically valid bucket name, or raise InvalidBucketName.

    The directory checks further rules, such as reserved prefixes, when a bucket is created.
    """
    if _BUCKET_NAME.fullmatch(name) is None:
        raise S3Error("InvalidBucketName", fields={"BucketName": name})
    return name


def check_key(key: str) -> str:
    """Validate and return a key. Raises KeyTooLongError, InvalidURI (for NUL) or UnauthorizedReservedNamespace.

    Call this for every key in a request, whether it is in the path, a copy source or a DeleteObjects body.
    """
    if key.startswith(RESERVED_PREFIX):
        raise S3Error("UnauthorizedReservedNamespace")
    if len(key) * 4 > MAX_KEY_BYTES:
        size_bytes = len(key.encode())
        if size_bytes > MAX_KEY_BYTES:
            raise S3Error("KeyTooLongError", fields={"Size": str(size_bytes), "MaxSizeAllowed": str(MAX_KEY_BYTES)})
    if "\x00" in key:
        raise S3Error("InvalidURI", "A key cannot hold the NUL character.")
    return key


def parse_copy_source(value: str) -> tuple[str, str, str | None]:
    """Parse a percent-encoded `[/]bucket/key[?versionId=...]` into (bucket, key, version ID or None).

    Raises InvalidArgument if the value does not name an object, and any error from `check_bucket_name` or `check_key`.
    """
    path, question, query = value.partition("?")
    version_id: str | None = None
    if question:
        name, _, version = query.partition("=")
        if name != "versionId" or not version:
            raise _invalid_copy_source(value)
        version_id = decode(version.encode())
        if "\x00" in version_id:
            raise _invalid_copy_source(value)
    # Decode before splitting, because clients also encode the slash after the bucket.
    bucket, slash, key = decode(path.encode()).removeprefix("/").partition("/")
    if not slash or not bucket or not key:
        raise _invalid_copy_source(value)
    return check_bucket_name(bucket), check_key(key), version_id


def _invalid_copy_source(value: str) -> S3Error:
    return S3Error(
        "InvalidArgument",
        "Invalid copy source object key",
        fields={"ArgumentName": "x-amz-copy-source", "ArgumentValue": value},
    )


class AddressParser:
    """Parses request addresses for a set of base domains, which must be lowercase and have no port."""

    def __init__(self, domains: tuple[str, ...]) -> None:
        # Try the longest suffix first, so `s3.example.com` precedes `example.com`.
        self._suffixes = tuple(sorted((f".{domain}" for domain in domains), key=len, reverse=True))
        self._domains = frozenset(domains)
        self._bucket_of_host: Memo[bytes, str] = Memo(self._bucket_from_host)
        self._bucket_of_segment: Memo[bytes, str] = Memo(_bucket_from_segment)

    def address(self, request: S3Request, host_bucket: str | None = None) -> RequestAddress:
        """Return the bucket and key that a request names. `host_bucket` is what another node has read from the host.

        Raises InvalidURI, InvalidBucketName, KeyTooLongError or UnauthorizedReservedNamespace.
        """
        path = request.raw_path
        if not path.startswith(b"/"):
            raise S3Error("InvalidURI")
        bucket = host_bucket
        if bucket is None:
            bucket = self._bucket_of_host[request.headers.get(b"host", b"")] if self._suffixes else ""
        if bucket:
            check_bucket_name(bucket)
            raw_key, virtual_host = path[1:], True
        else:
            segment, _, raw_key = path[1:].partition(b"/")
            virtual_host = False
            if not segment:
                if raw_key:
                    raise S3Error("InvalidBucketName", fields={"BucketName": ""})
                return SERVICE_ADDRESS
            bucket = self._bucket_of_segment[segment]
        if not raw_key:
            return RequestAddress(ResourceScope.BUCKET, bucket, "", virtual_host)
        return RequestAddress(ResourceScope.OBJECT, bucket, check_key(decode(raw_key)), virtual_host)

    def has_bucket_host(self, request: S3Request) -> bool:
        """Return whether the Host header names a bucket. Raises InvalidBucketName if that name is empty."""
        return bool(self._bucket_of_host[request.headers.get(b"host", b"")])

    def _bucket_from_host(self, raw: bytes) -> str:
        host = raw.decode("latin-1").strip().lower()
        name, colon, port = host.rpartition(":")
        if colon and port.isdigit():
            host = name
        host = host.removesuffix(".")
        if host in self._domains:
            return ""
        for suffix in self._suffixes:
            if host.endswith(suffix):
                # Reject an empty name. Otherwise, the start of the key would be treated as the bucket.
                return host.removesuffix(suffix) or check_bucket_name("")
        return ""


def _bucket_from_segment(segment: bytes) -> str:
    return check_bucket_name(decode(segment))
