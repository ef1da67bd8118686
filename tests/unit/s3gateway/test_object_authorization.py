"""No operation of the table tells anything of an object to a caller that may use its bucket, but not the object.

Each is asked about two objects that differ in everything. For objects of the caller's own the replies show which
operations return an object; for somebody else's both replies must be the same.
"""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping
from dataclasses import replace
from typing import Any, Final

import pytest

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import ObjectVersion
from s3gateway.app import S3Gateway
from s3gateway.authorization.stages import Authorization
from s3gateway.http.errors import S3Error
from s3gateway.http.response import Response
from s3gateway.operations.call import Call
from s3gateway.operations.handlers import Handler, load_handlers
from s3gateway.routing.spec import ResourceScope, SupportLevel
from s3gateway.routing.table import OPERATIONS
from s3gateway.select.channel import FrameKind
from s3gateway.services import GatewayServices
from s3gateway.settings import GatewaySettings
from tests.support.doubles.memory_directory import MemoryDirectory
from tests.support.doubles.memory_metadata import MemoryMetadata
from tests.support.engine import memory_engine
from tests.support.requests.gateway_client import GatewayClient, Reply
from tests.support.requests.s3_requests import Aim, wire_request

ROWS: Final = {
    row.name: row
    for row in OPERATIONS
    if row.support is SupportLevel.SERVED
    and row.scope is ResourceScope.OBJECT
    and not row.module.startswith("extensions.personaldb")  # it has groups at keys
}
RETURNING: Final = {
    "CopyObject",
    "GetObject",
    "GetObjectAcl",
    "GetObjectAttributes",
    "GetObjectLegalHold",
    "GetObjectRetention",
    "GetObjectTagging",
    "HeadObject",
    "SelectObjectContent",
    "UploadPartCopy",
}
OF_THE_BUCKETS_OWNER: Final = {"GetObjectLegalHold", "GetObjectRetention", "GetObjectTagging"}
"""It may have these of every object, so here the stage itself refuses."""
HANDLERS: Final = load_handlers(OPERATIONS)
ONE: Final = {
    "x-amz-meta-a": "1",
    "x-amz-tagging": "a=1",
    "x-amz-acl": "public-read",
    "x-amz-object-lock-legal-hold": "ON",
    "x-amz-object-lock-mode": "GOVERNANCE",
    "x-amz-object-lock-retain-until-date": "2098-01-01T00:00:00Z",
}
TWO: Final = {
    "x-amz-meta-b": "2",
    "x-amz-tagging": "b=2",
    "x-amz-acl": "private",
    "x-amz-object-lock-legal-hold": "OFF",
    "x-amz-object-lock-mode": "GOVERNANCE",
    "x-amz-object-lock-retain-until-date": "2097-01-01T00:00:00Z",
}


class OfSomebodyElse(MemoryMetadata):
    """Whoever has written them: all objects belong to another tenant, and no ACL gives them to others."""

    def _find(self, bucket: BucketRecord, key: str, version_id: str | None) -> ObjectVersion | None:
        version = super()._find(bucket, key, version_id)
        return version and replace(version, owner="other", acl="")


class Queries:
    """Returns the whole object as it is."""

    async def run(
        self, _selection: object, size: int, read: Callable[[int, int], AsyncIterator[bytes]], *, caller: object
    ) -> AsyncGenerator[tuple[FrameKind, bytes]]:
        async for piece in read(0, size):
            yield FrameKind.RECORDS, piece


async def reply_about(name: str, headers: Mapping[str, str], kind: type[MemoryMetadata], handler: Handler) -> Reply:
    """To the bucket's owner, who asks `name` of an object that was written with `headers`."""
    directory = MemoryDirectory()
    directory.add_app("KEY", "secret")
    directory.add_bucket("data", object_lock=True)
    objects = memory_engine(kind(directory.buckets))
    services: Any = GatewayServices(directory, objects, GatewaySettings(), queries=Queries())  # type: ignore[arg-type]
    owner = GatewayClient(S3Gateway(services, handlers={**HANDLERS, name: handler}), "KEY", "secret")
    assert (await owner.put("/data/key", b"content of " + repr(headers).encode(), headers=headers)).status == 200
    upload = await owner.post("/data/key", "uploads")
    method, path, query, headers, body = wire_request(
        ROWS[name], Aim("data", "key", upload.xml.findtext("UploadId") or "")
    )
    return await owner.request(method, path, query, headers=headers, body=body)


def told(reply: Reply) -> tuple[int, Mapping[str, str], bytes]:
    headers = {name: value for name, value in reply.headers.items() if name not in ("date", "x-amz-request-id")}
    return reply.status, headers, re.sub(rb"<RequestId>.*</RequestId>", b"", reply.body)


async def tells_them_apart(name: str, kind: type[MemoryMetadata], handler: Handler | None = None) -> bool:
    """Whether the replies to `name` differ where only the object does."""
    one, two = [await reply_about(name, headers, kind, handler or HANDLERS[name]) for headers in (ONE, TWO)]
    assert max(one.status, two.status) < 500, f"{name}: {one}"
    return told(one) != told(two)


async def refuse(_authorization: Authorization, _version: ObjectVersion) -> None:
    raise S3Error("AccessDenied")


@pytest.mark.parametrize("name", ROWS)
async def test_an_object_is_returned_only_to_who_may_have_it(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    assert await tells_them_apart(name, MemoryMetadata) is (name in RETURNING)
    if name in OF_THE_BUCKETS_OWNER:
        monkeypatch.setattr(Authorization, "with_object", refuse)
    assert not await tells_them_apart(name, OfSomebodyElse)


async def test_a_handler_that_does_not_ask_is_found() -> None:
    async def careless(call: Call) -> Response:
        version = await call.objects.open(call.bucket, call.key)
        return Response(200, [(b"etag", version.etag.encode())])

    assert await tells_them_apart("GetObject", OfSomebodyElse, careless)
