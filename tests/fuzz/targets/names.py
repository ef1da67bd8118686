"""Paths, hosts, keys and copy sources: whatever their spelling, they stay in their bucket and out of `_anvil/`."""

from __future__ import annotations

import re
from urllib.parse import unquote_to_bytes

from s3gateway.http.errors import S3Error
from s3gateway.http.percent import canonical_path, decode, encode, encode_path
from s3gateway.http.request import S3Request, header_text
from s3gateway.routing.addressing import AddressParser, RequestAddress, parse_copy_source
from s3gateway.routing.router import Router
from s3gateway.routing.spec import ResourceScope
from s3gateway.routing.table import OPERATIONS
from tests.fuzz.source import Source
from tests.fuzz.target import Target

DOMAIN = "s3.example.com"
ADDRESSING = AddressParser((DOMAIN, "example.com"))
ROUTER = Router(OPERATIONS)
METHODS = ("GET", "PUT", "POST", "DELETE", "HEAD", "PATCH", "TRACE")
_NAME = re.compile(r"[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]")
_ADDRESS_ERRORS = {"InvalidURI", "InvalidBucketName", "KeyTooLongError", "UnauthorizedReservedNamespace"}
_ROUTE_ERRORS = {"MethodNotAllowed", "NotImplemented", "InvalidArgument", "InvalidURI"}


def check_bucket(name: str) -> None:
    assert _NAME.fullmatch(name), name
    assert ".." not in name


def check_key(key: str) -> None:
    """What every key that reaches the engine is."""
    assert key
    assert not key.startswith("_anvil/")
    assert "\x00" not in key
    assert len(key.encode()) <= 1024


def run_path(data: bytes) -> None:
    """`host \\n path`."""
    source = Source(data)
    host, path = source.line(), source.rest()
    request = S3Request("GET", path, b"", {b"host": host})
    try:
        address = ADDRESSING.address(request)
    except S3Error as error:
        assert error.code in _ADDRESS_ERRORS, error
        return
    if address.scope is ResourceScope.SERVICE:
        assert path in (b"/", b"//")
        return
    check_bucket(address.bucket)
    assert host != b".s3.example.com", "a host without a bucket before the domain"
    if address.scope is ResourceScope.OBJECT:
        check_key(address.key)
        _check_spelling(address, path)


def _check_spelling(address: RequestAddress, path: bytes) -> None:
    """The key is the path, decoded once and never normalised; S3's own spelling of it names the same."""
    raw = path[1:] if address.virtual_host else path[1:].split(b"/", 1)[1]
    assert address.key.encode() == unquote_to_bytes(raw)
    prefix = b"/" if address.virtual_host else b"/" + address.bucket.encode() + b"/"
    spelled = prefix + encode_path(address.key).encode()
    host = f"{address.bucket}.{DOMAIN}".encode() if address.virtual_host else b"127.0.0.1"
    again = ADDRESSING.address(S3Request("GET", spelled, b"", {b"host": host}))
    assert again == address
    assert canonical_path(canonical_path(path)) == canonical_path(path)


def run_copy_source(data: bytes) -> None:
    try:
        bucket, key, _version = parse_copy_source(header_text(data))
    except S3Error as error:
        assert error.code in _ADDRESS_ERRORS | {"InvalidArgument"}, error
        return
    check_bucket(bucket)
    check_key(key)
    assert parse_copy_source(f"/{bucket}/{encode_path(key)}")[:2] == (bucket, key)


def run_query(data: bytes) -> None:
    """`method and scope, query`: at most one row is meant, and a deletion is never meant by accident."""
    source = Source(data)
    method, scope = source.choose(METHODS), source.choose(tuple(ResourceScope))
    headers = {b"x-amz-copy-source": b"/b/k"} if source.flag() else {}
    request = S3Request(method, b"/", source.rest(), headers)
    try:
        operation = ROUTER.match(request, scope)
    except S3Error as error:
        assert error.code in _ROUTE_ERRORS, error
        return
    assert (operation.method, operation.scope) == (method, scope)
    if operation.name in ("DeleteBucket", "DeleteObject", "PutObject", "CreateBucket"):
        known = {row.subresource for row in OPERATIONS if row.subresource}
        assert not known & request.query.names, "a request for a subresource was taken for one of the whole"
    for name, value in request.query.pairs:
        assert (decode(encode(name).encode()), decode(encode(value).encode())) == (name, value)


def _paths() -> list[bytes]:
    return [
        b"127.0.0.1:9000\n/bucket/key",
        b"bucket.s3.example.com\n/a/b//c/../d",
        b"BUCKET.S3.EXAMPLE.COM.:80\n/%E2%82%AC",
        b"x\n/bucket/%5Fanvil/x",
        b"x\n/bucket/_anvil%2fx",
        b"x\n/bu%63ket/%2e%2e/%2e%2e/etc",
        b"x\n//bucket/key",
        b"x\n/b..c/key",
        b"x\n/127.0.0.1/key",
        b"x\n/bucket/a%00b",
        b"x\n/bucket/%c0%ae%c0%ae/%ed%a0%80",
        b"x\n/bucket/" + b"k" * 1024,
        b"x\n*",
        b"a.b-c.example.com\n/",
    ]


TARGETS = (
    Target("path", run_path, _paths, (b"_anvil/", b"%5f", b"%2f", b"s3.example.com", b"/bucket/", b"%252e", b"\\..\\")),
    Target(
        "copy_source",
        run_copy_source,
        lambda: [b"/bucket/key", b"bucket%2Fkey?versionId=null", "b-b/ключ".encode(), b"bucket/_anvil/x", b"b/%ff"],
        (b"?versionId=", b"versionId", b"bucket", b"%2F", b"_anvil/"),
    ),
    Target(
        "query",
        run_query,
        lambda: [b"\x00\x01\x00list-type=2&prefix=a%20b+c", b"\x03\x01\x00versioning", b"\x01\x02\x01uploadId=x"],
        sorted({row.subresource.encode() for row in OPERATIONS if row.subresource} | {b"uploadId=", b"partNumber=1"}),
    ),
)
