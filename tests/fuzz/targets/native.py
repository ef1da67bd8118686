"""Messages of the native API: what anybody can send, read as requests and turned into what the engine gets."""

from __future__ import annotations

import asyncio
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any

from google.protobuf.message import DecodeError

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import LINK_METADATA, ObjectAttributes, ObjectVersion
from dataplane.contracts.principals import Principal
from dataplane.errors import BrokenLink, DomainError
from dataplane.native import object_messages as values
from dataplane.native.authorizer import AccessRequest, NativeCaller
from dataplane.native.servicers.leases import LeaseServicer
from dataplane.native.servicers.links import LinkServicer
from dataplane.native.servicers.streams import StreamServicer
from dataplane.native.services import NativeService
from dataplane.native.v1 import leases_pb2, links_pb2, objects_pb2, streams_pb2
from dataplane.objects.bytes_body import BytesBody
from s3gateway.operations.links import target_name
from tests.fuzz.target import Target
from tests.support.doubles.memory_directory import MemoryDirectory
from tests.support.doubles.memory_leases import NOW, MemoryLeases
from tests.support.doubles.memory_metadata import MemoryMetadata
from tests.support.engine import memory_engine
from tests.support.gateway import gateway_over
from tests.support.native_api import NativeApi
from tests.support.native_requests import METHODS, ask_any, request_of

BUCKET = BucketRecord(1, "photos", 1, "acme", "local", datetime(2026, 1, 1, tzinfo=UTC))
LEASE_CALLS: tuple[tuple[str, Any], ...] = (
    ("AcquireLease", leases_pb2.AcquireLeaseRequest),
    ("RenewLease", leases_pb2.RenewLeaseRequest),
    ("ReleaseLease", leases_pb2.ReleaseLeaseRequest),
    ("ListLeases", leases_pb2.ListLeasesRequest),
)


OBJECT_CALLS: tuple[tuple[type[Any], str, Any], ...] = (
    (StreamServicer, "AppendRecord", streams_pb2.AppendRecordRequest),
    (StreamServicer, "ReadRecords", streams_pb2.ReadRecordsRequest),
    (StreamServicer, "SealStream", streams_pb2.SealStreamRequest),
    (LinkServicer, "CreateLink", links_pb2.CreateLinkRequest),
)


class Anybody:
    """Callers and permissions: everybody may do everything."""

    def __init__(self, principal: Principal = Principal(1, "acme", 1, "app", "AKID")) -> None:
        self._principal = principal

    async def caller(self, context: Any) -> NativeCaller:
        return NativeCaller(self._principal)

    async def check(self, wanted: AccessRequest) -> BucketRecord:
        return BUCKET


def run_leases(data: bytes) -> None:
    """The first byte chooses the call."""
    name, kind = LEASE_CALLS[(data or b"\0")[0] % len(LEASE_CALLS)]
    servicer = LeaseServicer(Anybody(), Anybody(), MemoryLeases())  # type: ignore[arg-type]
    try:
        reply = asyncio.run(getattr(servicer, name)(kind.FromString(data[1:]), SimpleNamespace()))
    except DecodeError, DomainError:
        return
    reply.SerializeToString()


class Context:
    async def write(self, message: Any) -> None:
        message.SerializeToString()


def run_objects(data: bytes) -> None:
    """Upon a stream of one record, with the rules and limits that S3 has."""
    directory = MemoryDirectory()
    directory.add_app("AKID", "secret")
    directory.add_bucket("photos")
    objects = memory_engine(MemoryMetadata(directory.buckets))
    callers = Anybody(directory.credentials["AKID"].principal)
    authorizer = gateway_over(directory, objects).authorizer
    service, name, kind = OBJECT_CALLS[(data or b"\0")[0] % len(OBJECT_CALLS)]

    async def call() -> None:
        first = streams_pb2.AppendRecordRequest(bucket="photos", stream="log", data=b"one")
        await StreamServicer(callers, authorizer, objects).AppendRecord(first, Context())  # type: ignore[arg-type]
        await getattr(service(callers, authorizer, objects), name)(kind.FromString(data[1:]), Context())

    try:
        asyncio.run(call())
    except DecodeError, DomainError:
        return


def run_any(data: bytes) -> None:
    """Any call there is, where it finds an object: the first byte chooses it, the rest is its message."""
    ask_any(tuple(METHODS.values()), data, _services)


async def _services() -> list[NativeService]:
    api = NativeApi()
    await api.objects.put(api.directory.buckets["photos"], "here", BytesBody(b"data"), ObjectAttributes(owner="acme"))
    return api.services()


def _any() -> list[bytes]:
    methods = METHODS.values()
    return [bytes([place]) + request_of(method, "upload").SerializeToString() for place, method in enumerate(methods)]


def run_put_header(data: bytes) -> None:
    try:
        header = objects_pb2.PutObjectHeader.FromString(data)
        values.guards_of(header.conditions, values.put_token_of(header))
        headers = values.headers_of_put(header)
    except DecodeError, DomainError:
        return
    assert not any("\n" in value or "\r" in value for value in headers.values())


def _leases() -> list[bytes]:
    named: dict[str, Any] = {"bucket": "photos", "name": "jobs/a"}
    requests = [
        leases_pb2.AcquireLeaseRequest(**named, owner="w", ttl_seconds=30, idempotency_key="k"),
        leases_pb2.RenewLeaseRequest(**named, token=1, ttl_seconds=30),
        leases_pb2.ReleaseLeaseRequest(**named, token=1),
        leases_pb2.ListLeasesRequest(bucket="photos", prefix="jobs/", page_token="am9icy9h"),
    ]
    return [bytes([place]) + request.SerializeToString() for place, request in enumerate(requests)]


def run_link(data: bytes) -> None:
    """What anybody can write into the metadata of an object."""
    text = data.decode("utf-8", "replace")
    link = ObjectVersion(1, "link", "", 0, "", NOW, user_metadata={LINK_METADATA: text})
    try:
        key, _ = target_name("photos", link.key, link.user_metadata)
    except BrokenLink:
        return
    assert key


def _objects() -> list[bytes]:
    named: dict[str, Any] = {"bucket": "photos", "stream": "log"}
    requests = [
        streams_pb2.AppendRecordRequest(**named, data=b"two", idempotency_key="k", lease="a", lease_token=1),
        streams_pb2.ReadRecordsRequest(**named, offset=3, limit=10),
        streams_pb2.SealStreamRequest(**named, content_type="text/plain", metadata={"a": "b"}, tags={"a": "b"}),
        links_pb2.CreateLinkRequest(bucket="photos", key="a", target_key="log.records/0000000000-000000"),
    ]
    return [bytes([place]) + request.SerializeToString() for place, request in enumerate(requests)]


def _put_header() -> list[bytes]:
    fence = objects_pb2.Fence(lease="jobs/a", token=1)
    conditions = objects_pb2.Conditions(etag="0" * 32, version_id="null", metadata={"a": "b"}, fence=fence)
    headers = objects_pb2.Headers(content_type="text/plain")
    header = objects_pb2.PutObjectHeader(
        bucket="photos", key="a", headers=headers, metadata={"a": "b"}, tags={"a": "b"}, conditions=conditions
    )
    return [header.SerializeToString()]


TARGETS = (
    Target("native_calls", run_any, _any),
    Target("native_leases", run_leases, _leases),
    Target("native_objects", run_objects, _objects),
    Target("link_target", run_link, lambda: [b"2026/a%20b?versionId=null"], (b"%", b"?versionId=", b"/")),
    Target("native_put_header", run_put_header, _put_header),
)
