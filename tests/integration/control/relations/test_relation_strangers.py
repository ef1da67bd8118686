"""Another tenant learns nothing of a tenant's relationships by any call of SpiceDB's protocol, and changes none.

The requests are made from the protocol: a call that is served from tomorrow on is asked here. A stranger asks for what
the tenant has under the very same names, once before it is there and once after, and must be told the same.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, Final

import grpc
import pytest
from google.protobuf.message_factory import GetMessageClass

from control.models import Tenant
from control.relations.adapter import DjangoRelations
from control.services.accounts import tenants
from control.services.origin import AuditOrigin
from dataplane.native.interceptors import native_interceptors
from dataplane.native.services import native_services
from dataplane.runtime.clock import SYSTEM_CLOCK
from tests.support.doubles.memory_directory import MemoryDirectory
from tests.support.relation_requests import RELATION_METHODS, relation_request_of

WRITING: Final = ("WriteSchema", "ImportBulkRelationships", "WriteRelationships", "DeleteRelationships")
READING: Final = tuple(name for name in RELATION_METHODS if name not in WRITING)
MOMENTS: Final = ("ZedToken", "Cursor")


def without_moments(message: Any) -> Any:
    """Tokens are new in each reply."""
    for field, value in message.ListFields():
        if field.message_type is None or field.message_type.GetOptions().map_entry:
            continue
        if field.message_type.name in MOMENTS:
            message.ClearField(field.name)
        else:
            for each in value if field.is_repeated else (value,):
                without_moments(each)
    return message


async def answer(channel: grpc.aio.Channel, app: str, name: str) -> tuple[str, list[str]]:
    """Status and replies; of a watch the first one, which is a checkpoint."""
    method: Any = RELATION_METHODS[name]
    kind = "_".join("stream" if many else "unary" for many in (method.client_streaming, method.server_streaming))
    path, decode = f"/{method.containing_service.full_name}/{name}", GetMessageClass(method.output_type).FromString
    request = relation_request_of(method)
    if name == "Watch":
        request.optional_update_kinds.extend((1, 2, 3))
    begin = getattr(channel, kind)(path, lambda message: message.SerializeToString(), decode)
    call = begin(
        iter([request]) if method.client_streaming else request,
        metadata=(("authorization", f"Bearer {app}:secret"),),
        timeout=60,
    )
    replies = []
    try:
        if not method.server_streaming:
            replies.append(await call)
        else:
            async for reply in call:
                replies.append(reply)
                if name == "Watch":
                    call.cancel()
                    break
    except grpc.aio.AioRpcError as error:
        return error.code().name, []
    return "OK", [str(without_moments(reply)) for reply in replies]


@pytest.fixture
def other(tenant: Tenant, origin: AuditOrigin) -> Tenant:
    return tenants.create("other", origin=origin)


@pytest.fixture
def relations() -> Iterator[DjangoRelations]:
    made = DjangoRelations()
    yield made
    made.close()


@asynccontextmanager
async def served(relations: DjangoRelations, folder: Path, apps: dict[str, Tenant]) -> AsyncIterator[grpc.aio.Channel]:
    directory = MemoryDirectory()
    for app, tenant in apps.items():
        directory.add_app(app, "secret", tenant_id=tenant.pk, tenant_name=tenant.name)
    server = grpc.aio.server(interceptors=native_interceptors())
    for service in native_services(directory, "a secret of more than thirty-two bytes", SYSTEM_CLOCK, relations):
        service.add_to(server)
    server.add_insecure_port(f"unix:{folder}/grpc")
    await server.start()
    try:
        async with grpc.aio.insecure_channel(f"unix:{folder}/grpc") as channel:
            yield channel
    finally:
        await server.stop(None)


async def test_a_stranger_is_told_the_same_whatever_a_tenant_has(
    relations: DjangoRelations, tenant: Tenant, other: Tenant, tmp_path: Path
) -> None:
    async with served(relations, tmp_path, {"OWNER": tenant, "STRANGER": other}) as channel:
        assert (await answer(channel, "STRANGER", "WriteSchema"))[0] == "OK"
        assert (await answer(channel, "STRANGER", "ReflectSchema"))[0] == "UNIMPLEMENTED"
        before = {name: await answer(channel, "STRANGER", name) for name in READING}

        for name in ("WriteSchema", "WriteRelationships"):
            assert (await answer(channel, "OWNER", name))[0] == "OK"
        owned = {name: await answer(channel, "OWNER", name) for name in READING}
        told = {name for name in READING if owned[name] != before[name]}
        assert told == {
            "ReadRelationships",
            "CheckPermission",
            "CheckBulkPermissions",
            "ExpandPermissionTree",
            "LookupResources",
            "LookupSubjects",
            "ExportBulkRelationships",
        }, "so that strangers are told nothing for who they are, and not for what they ask"

        assert {name: await answer(channel, "STRANGER", name) for name in READING} == before
        for name in WRITING:
            assert (await answer(channel, "STRANGER", name))[0] == "OK"
        assert {name: await answer(channel, "OWNER", name) for name in READING} == owned
