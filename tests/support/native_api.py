"""The native API over a directory and an engine in memory, on a real gRPC server."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import grpc
import pytest

from dataplane.contracts.buckets import DocumentKind
from dataplane.contracts.principals import Grant
from dataplane.native.services import NativeService, native_services
from dataplane.native.v1 import (
    auth_pb2_grpc,
    buckets_pb2_grpc,
    leases_pb2_grpc,
    links_pb2_grpc,
    objects_pb2_grpc,
    search_pb2_grpc,
    streams_pb2_grpc,
    uploads_pb2_grpc,
    watch_pb2_grpc,
)
from dataplane.runtime.clock import SYSTEM_CLOCK
from dataplane.watch.watches import WatchManager
from s3gateway.settings import GatewaySettings
from tests.support.doubles.memory_directory import EVERYTHING, MemoryDirectory
from tests.support.doubles.memory_journal import MemoryJournal
from tests.support.doubles.memory_leases import MemoryLeases
from tests.support.doubles.memory_metadata import MemoryMetadata
from tests.support.doubles.memory_permissions import MemoryPermissions
from tests.support.doubles.memory_searches import MemorySearches
from tests.support.engine import memory_engine
from tests.support.gateway import gateway_over
from tests.support.grpc_servers import ServeGrpc, serve_with_anvil

SECRET = "a secret of more than thirty-two bytes"


class Client:
    """The stubs of a channel, with an app's credential in every call."""

    def __init__(self, channel: grpc.aio.Channel, bearer: str) -> None:
        self.metadata = (("authorization", f"Bearer {bearer}"),)
        self.auth: Any = auth_pb2_grpc.AuthServiceStub(channel)  # type: ignore[no-untyped-call]
        self._stubs: list[Any] = [
            buckets_pb2_grpc.BucketServiceStub(channel),  # type: ignore[no-untyped-call]
            leases_pb2_grpc.LeaseServiceStub(channel),  # type: ignore[no-untyped-call]
            links_pb2_grpc.LinkServiceStub(channel),  # type: ignore[no-untyped-call]
            objects_pb2_grpc.ObjectServiceStub(channel),  # type: ignore[no-untyped-call]
            search_pb2_grpc.SearchServiceStub(channel),  # type: ignore[no-untyped-call]
            streams_pb2_grpc.StreamServiceStub(channel),  # type: ignore[no-untyped-call]
            uploads_pb2_grpc.UploadServiceStub(channel),  # type: ignore[no-untyped-call]
            watch_pb2_grpc.WatchServiceStub(channel),  # type: ignore[no-untyped-call]
        ]

    def __getattr__(self, name: str) -> Any:
        method = next(getattr(stub, name) for stub in self._stubs if hasattr(stub, name))
        return lambda request: method(request, metadata=self.metadata)


class NativeApi:
    """A bucket `photos` of the tenant acme; apps OWNER (all rights), READER (`photos/open/*`), STRANGER (another's)."""

    def __init__(self) -> None:
        self.directory = MemoryDirectory()
        self.metadata = MemoryMetadata(self.directory.buckets)
        self.objects = memory_engine(self.metadata, min_part_bytes=4, inline_bytes=1000)
        self.leases = MemoryLeases()
        self.searches = MemorySearches()
        self.journal = MemoryJournal()
        self.add_app("OWNER")
        self.add_app("READER", grants=(Grant("object:read", "photos/open/*"),))
        self.add_app("STRANGER", tenant_id=2, tenant_name="other")
        self.directory.add_bucket("photos")
        self.directory.add_bucket("abroad", region="eu-central-1")
        self.channel: grpc.aio.Channel

    def add_app(self, name: str, *, tenant_id: int = 1, tenant_name: str = "acme", grants: Any = EVERYTHING) -> None:
        self.directory.add_app(
            name, "secret", tenant_id=tenant_id, tenant_name=tenant_name, app_name=name.lower(), grants=grants
        )

    def services(
        self, settings: GatewaySettings | None = None, permissions: MemoryPermissions | None = None
    ) -> list[NativeService]:
        gateway = gateway_over(self.directory, self.objects, settings, permissions=permissions, searches=self.searches)
        return native_services(
            self.directory,
            SECRET,
            SYSTEM_CLOCK,
            authorizer=gateway.authorizer,
            objects=self.objects,
            watches=WatchManager(self.journal, SECRET, limit=10),
            leases=self.leases,
        )

    def client(self, app: str = "OWNER") -> Client:
        return Client(self.channel, f"{app}:secret")

    async def set_policy(self, effect: str, action: str, resource: str = "photos/*", principal: str = "*") -> None:
        statement = {
            "Effect": effect,
            "Action": action,
            "Principal": {"AWS": principal},
            "Resource": f"arn:aws:s3:::{resource}",
        }
        text = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
        await self.directory.put_document(self.directory.buckets["photos"], DocumentKind.POLICY, text, actor="test")


@asynccontextmanager
async def native_api(
    folder: Path,
    serve_grpc: ServeGrpc = serve_with_anvil,
    settings: GatewaySettings | None = None,
    permissions: MemoryPermissions | None = None,
) -> AsyncIterator[NativeApi]:
    api = NativeApi()
    async with serve_grpc(folder, api.services(settings, permissions)) as api.channel:
        yield api


async def refused(call: Any) -> tuple[grpc.StatusCode, str]:
    """Status and reason of a call that has to fail."""
    with pytest.raises(grpc.aio.AioRpcError) as caught:
        if hasattr(call, "__aiter__"):
            async for _ in call:
                pass
        else:
            await call
    trailers: Any = caught.value.trailing_metadata()
    return caught.value.code(), str(dict(trailers)["anvil-error"])
