"""The whole gateway over an engine in memory: every operation, its query, headers and documents.

An input is the text of a request and its body; the caller is taken as authenticated, so that what lies behind
authentication is reached. Nothing is ever answered with 500, every refusal is a document of S3's, and nothing reaches
the engine that its database could not hold.
"""

from __future__ import annotations

import asyncio
import functools
import logging
from base64 import b64encode
from dataclasses import fields, is_dataclass
from datetime import datetime
from enum import Enum
from hashlib import md5
from typing import Any
from xml.etree import ElementTree

from dataplane.contracts.principals import Principal
from dataplane.contracts.seals import NamedKey
from dataplane.objects.store import ObjectStore
from s3gateway.app import S3Gateway
from s3gateway.auth.payload import UNSIGNED, UNSIGNED_TRAILER, PayloadAuthentication
from s3gateway.http.errors import ERRORS
from s3gateway.http.request import S3Request
from s3gateway.settings import GatewaySettings
from tests.fuzz.target import Target
from tests.fuzz.targets.names import check_key
from tests.fuzz.targets.signatures import read_request
from tests.support.doubles.memory_directory import MemoryDirectory
from tests.support.doubles.memory_metadata import MemoryMetadata
from tests.support.engine import memory_engine
from tests.support.gateway import gateway_over
from tests.support.requests.asgi_client import Exchange
from tests.support.requests.signing import ACCESS_KEY, SECRET_KEY

_DATABASE_NUMBERS = range(-(1 << 63), 1 << 63)


class _Watched:
    """The engine, with a look at whatever is handed to it."""

    def __init__(self, objects: ObjectStore) -> None:
        self._objects = objects

    def __getattr__(self, name: str) -> Any:
        found = getattr(self._objects, name)
        if not callable(found):
            return found

        @functools.wraps(found)
        def call(*arguments: Any, **named: Any) -> Any:
            for value in (*arguments, *named.values()):
                check_storable(value)
            if name in ("put", "create_upload", "upload_part", "complete_upload"):
                check_key(arguments[1])
            return found(*arguments, **named)

        return call


def check_storable(value: Any) -> None:
    """Text without NUL and lone surrogates, numbers of 64 bits, dates: what PostgreSQL takes."""
    if isinstance(value, str):
        assert "\x00" not in value, f"NUL reaches the engine: {value!r}"
        value.encode()
    elif isinstance(value, Enum | bool | bytes | datetime):
        return
    elif isinstance(value, int):
        assert value in _DATABASE_NUMBERS, f"{value} reaches the engine"
    elif isinstance(value, dict):
        for name, entry in value.items():
            check_storable(name)
            check_storable(entry)
    elif isinstance(value, list | tuple | set | frozenset):
        for entry in value:
            check_storable(entry)
    elif is_dataclass(value) and not isinstance(value, type):
        for field in fields(value):
            check_storable(getattr(value, field.name))


class _Believing:
    """Takes every request for one of the same app."""

    def __init__(self, principal: Principal) -> None:
        self._principal = principal

    async def authenticate(
        self, request: S3Request, _now_seconds: float, _virtual_bucket: str = ""
    ) -> tuple[Principal, PayloadAuthentication]:
        declared = request.headers.get(b"x-amz-content-sha256", b"")
        return self._principal, UNSIGNED_TRAILER if declared == b"STREAMING-UNSIGNED-PAYLOAD-TRAILER" else UNSIGNED


@functools.cache
def _loop() -> asyncio.AbstractEventLoop:
    logger = logging.getLogger("s3gateway")
    logger.addHandler(_Unexpected())
    logger.propagate = False
    return asyncio.new_event_loop()


class _Unexpected(logging.Handler):
    """What the gateway makes an InternalError of is a finding, with its own traceback."""

    failure: BaseException | None = None

    def emit(self, record: logging.LogRecord) -> None:
        if record.exc_info:
            type(self).failure = record.exc_info[1]


@functools.cache
def _directory() -> MemoryDirectory:
    directory = MemoryDirectory()
    directory.add_app(ACCESS_KEY, SECRET_KEY)
    return directory


def _gateway() -> S3Gateway:
    """A fresh one with a bucket, an object in two versions and an upload of one part in progress."""
    directory = MemoryDirectory()
    principal = directory.add_app(ACCESS_KEY, SECRET_KEY).principal
    directory.add_bucket("bucket")
    directory.encryption_keys.append(NamedKey("1", "payroll", 1, True, "1", {"1": b"1" * 32}))
    directory.add_bucket("locked", object_lock=True)
    settings = GatewaySettings(domains=("s3.example.com",), max_put_bytes=1 << 20, drain_seconds=0.01)
    gateway = gateway_over(
        directory, _Watched(memory_engine(MemoryMetadata(directory.buckets), min_part_bytes=1)), settings
    )
    gateway._pipeline._authenticator = _Believing(principal)  # type: ignore[assignment]
    return gateway


_SET_UP = (
    b"PUT /bucket?versioning\nhost: a\ncontent-length: 75\n\n",
    b"PUT /bucket/key\nhost: a\ncontent-length: 5\nx-amz-meta-a: b\nx-amz-tagging: a=b\n\nhello",
    b"POST /bucket/up?uploads\nhost: a\ncontent-length: 0\n\n",
)


async def _ask(gateway: S3Gateway, request: S3Request, body: bytes) -> Exchange:
    request.headers = dict(request.headers)
    if b"content-length" in request.headers and request.headers[b"content-length"].isdigit():
        # As the listener guarantees: a body is as long as its length says.
        request.headers[b"content-length"] = b"%d" % len(body)
    exchange = Exchange(request, [body] if body else [])
    await asyncio.create_task(gateway(exchange.scope, exchange.receive, exchange.send))
    return exchange


async def _converse(request: S3Request, body: bytes) -> None:
    gateway = _gateway()
    for text in _SET_UP[1:]:
        made = read_request(text)
        assert made is not None
        assert (await _ask(gateway, made, text.partition(b"\n\n")[2])).reply.status == 200
    _Unexpected.failure = None
    exchange = await _ask(gateway, request, body)
    _check_reply(request, exchange)
    after = read_request(b"GET /bucket/key\nhost: a\n\n")
    assert after is not None
    assert (await _ask(gateway, after, b"")).reply.status in (200, 404)


def _check_reply(request: S3Request, exchange: Exchange) -> None:
    reply = exchange.reply
    failure, _Unexpected.failure = _Unexpected.failure, None
    if failure is not None:
        raise failure
    assert 200 <= reply.status < 500 or reply.status in (501, 503), (reply.status, reply.body)
    assert reply.complete
    for name, value in exchange.reply.messages[0]["headers"]:
        assert not set(name + value) & {0, 10, 13}, (name, value)
    if request.method != "HEAD" and "content-length" in reply.headers:
        assert int(reply.headers["content-length"]) == len(reply.body) or reply.status == 304
    if reply.body.startswith(b"<?xml"):
        try:
            root = ElementTree.fromstring(reply.body)
        except ElementTree.ParseError:
            assert b"&#x" in reply.body, reply.body  # as AWS does where a client does not ask for encoding-type=url
        else:
            if root.tag == "Error":
                assert root.findtext("Code") in ERRORS
    elif reply.status >= 400 and request.method != "HEAD":
        raise AssertionError(f"a refusal without a document: {reply.status} {reply.body!r}")


def run(data: bytes) -> None:
    request = read_request(data)
    if request is not None and b"host" in request.headers:
        _loop().run_until_complete(_converse(request, data.partition(b"\n\n")[2]))


def _seeds() -> list[bytes]:
    documents = (
        b"<Delete><Object><Key>key</Key></Object></Delete>",
        b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>",
        b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
        b"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>x</ETag></Part></CompleteMultipartUpload>",
    )
    end = b"\nhost: a\ncontent-length: 1\ncontent-md5: x\n\n"
    return [
        b"GET /\nhost: a\n\n",
        b"GET /bucket?list-type=2&prefix=k&delimiter=%2F&encoding-type=url&start-after=a\nhost: a\n\n",
        b"GET /bucket?versions&key-marker=a&version-id-marker=null\nhost: a\n\n",
        b"GET /bucket?uploads&key-marker=a&upload-id-marker=b\nhost: a\n\n",
        b"GET /key?response-content-type=text%2Fplain&partNumber=1\nhost: bucket.s3.example.com\nrange: bytes=0-1\n\n",
        b'HEAD /bucket/key?versionId=null\nhost: a\nif-none-match: "x"\n'
        b"if-modified-since: Fri, 20 Nov 2026 07:00:00 GMT\n\n",
        b"GET /bucket/key?attributes\nhost: a\nx-amz-object-attributes: ETag,ObjectParts\nx-amz-max-parts: 1\n\n",
        b"PUT /bucket/new\nhost: a\ncontent-length: 1\nx-amz-meta-b: =?utf-8?q?=C3=A4?=\nx-amz-tagging: a=1\n\nx",
        b"PUT /bucket/copy\nhost: a\nx-amz-copy-source: /bucket/key\nx-amz-metadata-directive: REPLACE\n\n",
        b"PUT /bucket/up?partNumber=1&uploadId=u\nhost: a\nx-amz-copy-source: bucket/key\n"
        b"x-amz-copy-source-range: bytes=0-1\n\n",
        b"PUT /locked/l\nhost: a\nx-amz-object-lock-mode: GOVERNANCE\nx-amz-object-lock-retain-until-date: "
        b"2096-11-20T07:00:00Z\ncontent-length: 1\n\nx",
        b"PUT /bucket/sealed\nhost: a\n" + _customer_key() + b"content-length: 1\n\nx",
        b"GET /bucket/key\nhost: a\n" + _customer_key() + b"\n",
        b"PUT /bucket/kms\nhost: a\nx-amz-server-side-encryption: aws:kms\nx-amz-server-side-encryption-context: e30=\n"
        b"x-amz-server-side-encryption-aws-kms-key-id: alias/payroll\ncontent-length: 1\n\nx",
        b"PUT /other\nhost: a\ncontent-length: 0\nx-amz-acl: private\n\n",
        b"DELETE /bucket/key?versionId=null\nhost: a\nx-amz-if-match-size: 5\n\n",
        b"GET /bucket/up?uploadId=u&max-parts=1&part-number-marker=0\nhost: a\n\n",
        b"OPTIONS /bucket/key\nhost: a\norigin: x\n\n",
        b"POST /bucket?delete" + end + documents[0],
        b"PUT /bucket/key?tagging" + end + documents[1],
        b"PUT /bucket?versioning" + end + documents[2],
        b"POST /bucket/up?uploadId=u" + end + documents[3],
    ]


def _customer_key() -> bytes:
    values = b"AES256", b64encode(b"k" * 32), b64encode(md5(b"k" * 32, usedforsecurity=False).digest())
    names = b"algorithm", b"key", b"key-md5"
    return b"".join(
        b"x-amz-server-side-encryption-customer-%b: %b\n" % line for line in zip(names, values, strict=True)
    )


_WORDS = (
    b"\nx-amz-meta-a: ", b"\nx-amz-tagging: ", b"\nrange: bytes=", b"\nif-match: ", b"\nif-none-match: *", b"%00", b"&",
    b"\nx-amz-copy-source: /bucket/key?versionId=", b"\nx-amz-copy-source-if-match: ", b"\nx-amz-acl: ", b"versionId=",
    b"\nx-amz-checksum-algorithm: CRC32", b"\nx-amz-checksum-type: COMPOSITE", b"\nx-amz-mp-object-size: 1",
    b"?uploads",
    b"\nx-amz-expected-bucket-owner: acme", b"\nx-amz-server-side-encryption: AES256", b"\nx-amz-storage-class: ",
    b"continuation-token=", b"max-keys=", b"prefix=", b"delimiter=", b"marker=", b"uploadId=", b"partNumber=",
    b"response-content-disposition=", b"\ncontent-type: ", b"\ncache-control: ", b"\nexpect: 100-continue", b"PUT ",
    b"\nx-amz-website-redirect-location: /", b"\nx-amz-object-lock-legal-hold: ON", b"\nx-amz-request-payer: requester",
    b"\nx-amz-bypass-governance-retention: true", b"\nx-amz-object-attributes: ", b"\nx-amz-trailer: ", b"DELETE ",
    b"\ntransfer-encoding: chunked", b"\nx-amz-content-sha256: STREAMING-UNSIGNED-PAYLOAD-TRAILER", b"locked",
)  # fmt: skip

TARGETS = (Target("gateway", run, _seeds, _WORDS, seconds=1.0),)
