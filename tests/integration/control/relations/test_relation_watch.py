"""Changes of relationships as SpiceDB's clients watch them, on a real gRPC server over the global database."""

from __future__ import annotations

import asyncio
import random
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from datetime import timedelta
from pathlib import Path
from typing import Any

import authzed.api.v1 as authzed
import grpc
import grpc.aio
import psycopg
import pytest
from authzed.api.v1 import (
    permission_service_pb2_grpc,
    schema_service_pb2_grpc,
    watch_service_pb2,
    watch_service_pb2_grpc,
)
from django.db import connection

from anvil_site.node.features.access.relations import relation_writers_job
from control.models import RelationChange, Tenant
from control.relations.adapter import DjangoRelations
from control.services.accounts import tenants
from control.services.origin import AuditOrigin
from dataplane.native.authentication import CallAuthenticator
from dataplane.native.authz_messages import relationship_message
from dataplane.native.interceptors import native_interceptors
from dataplane.native.servicers.permissions import PAGE_SIZE, PermissionsServicer
from dataplane.native.servicers.relation_watch import RelationWatchServicer
from dataplane.native.servicers.schema import SchemaServicer
from dataplane.relations.relationship import parse_relationship
from dataplane.runtime.clock import SYSTEM_CLOCK
from dataplane.telemetry import metrics
from tests.support.doubles.memory_directory import MemoryDirectory

SCHEMA = """
definition user {}
definition group { relation member: user }
definition folder { relation reader: user | group#member permission view = reader }
"""
Kind = watch_service_pb2
ALL_KINDS = (
    Kind.WATCH_KIND_INCLUDE_RELATIONSHIP_UPDATES,
    Kind.WATCH_KIND_INCLUDE_SCHEMA_UPDATES,
    Kind.WATCH_KIND_INCLUDE_CHECKPOINTS,
)
Operation = authzed.RelationshipUpdate.Operation
SIGNS = {Operation.OPERATION_TOUCH: "+", Operation.OPERATION_DELETE: "-"}


class Client:
    """What one app of a tenant asks."""

    def __init__(self, channel: grpc.aio.Channel, access_key: str) -> None:
        self._metadata = (("authorization", f"Bearer {access_key}:secret"),)
        self._permissions: Any = permission_service_pb2_grpc.PermissionsServiceStub(channel)
        self._schema: Any = schema_service_pb2_grpc.SchemaServiceStub(channel)
        self._watches: Any = watch_service_pb2_grpc.WatchServiceStub(channel)

    async def write_schema(self, text: str) -> Any:
        return (
            await self._schema.WriteSchema(authzed.WriteSchemaRequest(schema=text), metadata=self._metadata)
        ).written_at

    async def write(self, *texts: str) -> Any:
        """`+` or `-` before each relationship; the token of the reply."""
        operations = {"+": Operation.OPERATION_TOUCH, "-": Operation.OPERATION_DELETE}
        updates = [
            authzed.RelationshipUpdate(
                operation=operations[text[0]], relationship=relationship_message(parse_relationship(text[1:]))
            )
            for text in texts
        ]
        request = authzed.WriteRelationshipsRequest(updates=updates)
        return (await self._permissions.WriteRelationships(request, metadata=self._metadata)).written_at

    async def delete(self, **which: Any) -> None:
        request = authzed.DeleteRelationshipsRequest(relationship_filter=authzed.RelationshipFilter(**which))
        await self._permissions.DeleteRelationships(request, metadata=self._metadata)

    async def read(self) -> tuple[set[str], Any]:
        """All relationships, and the token of the reply."""
        request = authzed.ReadRelationshipsRequest(relationship_filter=authzed.RelationshipFilter())
        replies = [reply async for reply in self._permissions.ReadRelationships(request, metadata=self._metadata)]
        return {as_text(reply.relationship) for reply in replies}, replies[0].read_at

    def watch(self, after: Any = None, **wanted: Any) -> Any:
        request = authzed.WatchRequest(optional_start_cursor=after, **wanted)
        return self._watches.Watch(request, metadata=self._metadata, timeout=120)


def as_text(message: Any) -> str:
    subject = message.subject.object
    relation = f"#{message.subject.optional_relation}" if message.subject.optional_relation else ""
    resource = message.resource
    return (
        f"{resource.object_type}:{resource.object_id}#{message.relation}@{subject.object_type}:{subject.object_id}"
        + relation
    )


def count_changes() -> int:
    try:
        return RelationChange.objects.count()
    finally:
        connection.close()


async def told(watch: Any, count: int) -> list[str]:
    """So many updates."""
    found: list[str] = []
    while len(found) < count:
        found += [f"{SIGNS[each.operation]}{as_text(each.relationship)}" for each in (await watch.read()).updates]
    return found


async def refused(watch: Any) -> grpc.StatusCode:
    with pytest.raises(grpc.aio.AioRpcError) as caught:
        while await watch.read():
            pass
    code: grpc.StatusCode = caught.value.code()
    return code


@pytest.fixture
def other(tenant: Tenant, origin: AuditOrigin) -> Tenant:
    return tenants.create("other", origin=origin)


@pytest.fixture
def serve(tenant: Tenant, tmp_path: Path) -> Callable[..., Any]:
    directory = MemoryDirectory()
    directory.add_app("ACME", "secret", tenant_id=tenant.pk)

    @asynccontextmanager
    async def serving(other: Tenant | None = None) -> AsyncIterator[list[Client]]:
        if other is not None:
            directory.add_app("OTHER", "secret", tenant_id=other.pk, tenant_name=other.name)
        relations = DjangoRelations()
        callers = CallAuthenticator(directory, "a secret of more than thirty-two bytes", SYSTEM_CLOCK)
        server = grpc.aio.server(interceptors=native_interceptors())
        permission_service_pb2_grpc.add_PermissionsServiceServicer_to_server(
            PermissionsServicer(relations, callers), server
        )
        schema_service_pb2_grpc.add_SchemaServiceServicer_to_server(SchemaServicer(relations, callers), server)
        watch_service_pb2_grpc.add_WatchServiceServicer_to_server(RelationWatchServicer(relations, callers), server)
        server.add_insecure_port(f"unix:{tmp_path}/grpc")
        await server.start()
        async with grpc.aio.insecure_channel(f"unix:{tmp_path}/grpc") as channel:
            yield [Client(channel, key) for key in ("ACME", "OTHER")]
        await server.stop(None)
        relations.close()

    return serving


async def test_updates_from_a_token_on(serve: Callable[..., Any]) -> None:
    async with serve() as (client, _):
        of_schema = await client.write_schema(SCHEMA)
        first = await client.write("+folder:a#reader@user:ann")
        await client.write(
            "+folder:b#reader@group:ops#member", "-folder:a#reader@user:ann", "-folder:x#reader@user:ann"
        )
        await client.write("+group:ops#member@user:bob")
        await client.delete(resource_type="folder")
        later = ["+folder:b#reader@group:ops#member", "-folder:a#reader@user:ann", "+group:ops#member@user:bob"]
        gone = ["-folder:b#reader@group:ops#member"]
        assert await told(client.watch(of_schema), 5) == ["+folder:a#reader@user:ann", *later, *gone]
        assert await told(client.watch(first), 4) == [*later, *gone]
        assert await told(client.watch(first, optional_object_types=["group"]), 1) == later[2:]
        of_ann = authzed.RelationshipFilter(
            optional_subject_filter=authzed.SubjectFilter(subject_type="user", optional_subject_id="ann")
        )
        assert await told(client.watch(first, optional_relationship_filters=[of_ann]), 1) == later[1:2]


async def test_checkpoints_and_changed_schemas(serve: Callable[..., Any]) -> None:
    async with serve() as (client, _):
        await client.write_schema(SCHEMA)
        watch = client.watch(optional_update_kinds=ALL_KINDS)
        beginning = await watch.read()
        assert beginning.is_checkpoint
        await client.write_schema(SCHEMA + "definition robot {}")
        while not (reply := await watch.read()).schema_updated:
            assert reply.is_checkpoint
        await client.write("+folder:a#reader@user:ann")
        again = client.watch(beginning.changes_through, optional_update_kinds=ALL_KINDS[:2])
        assert (await again.read()).schema_updated
        assert await told(again, 1) == ["+folder:a#reader@user:ann"]


async def test_whoever_reads_and_then_watches_knows_everything(serve: Callable[..., Any]) -> None:
    """Several write at once; the order of what a watch tells is that of each relationship."""
    async with serve() as (client, _):
        await client.write_schema(SCHEMA)
        await client.write("+folder:a#reader@user:first")

        async def work(seed: int) -> None:
            chance = random.Random(seed)
            for _ in range(25):
                people = chance.sample(("ann", "bob", "eve"), 2)
                await client.write(*(f"{chance.choice('+-')}folder:a#reader@user:{person}" for person in people))

        workers = asyncio.gather(*map(work, range(4)))
        known, token = await client.read()
        await workers
        await client.write("+folder:last#reader@user:ann")
        watch = client.watch(token)
        while "folder:last#reader@user:ann" not in known:
            for update in await told(watch, 1):
                (known.add if update[0] == "+" else known.discard)(update[1:])
        assert known == (await client.read())[0]


async def test_more_relationships_than_are_read_at_once(serve: Callable[..., Any]) -> None:
    async with serve() as (client, _):
        await client.write_schema(SCHEMA)
        many = {f"folder:f{number}#reader@user:ann" for number in range(PAGE_SIZE + 1)}
        ordered = [f"+{each}" for each in sorted(many)]
        await client.write(*ordered[:PAGE_SIZE])
        await client.write(*ordered[PAGE_SIZE:])
        assert (await client.read())[0] == many


async def test_a_tenant_sees_its_own_changes_only(serve: Callable[..., Any], other: Tenant) -> None:
    async with serve(other) as (client, stranger):
        for each in (client, stranger):
            await each.write_schema(SCHEMA)
        ours, theirs = client.watch(optional_update_kinds=ALL_KINDS), stranger.watch(optional_update_kinds=ALL_KINDS)
        await asyncio.gather(ours.read(), theirs.read())
        await client.write("+folder:a#reader@user:ann")
        await stranger.write("+folder:b#reader@user:eve")
        assert await told(ours, 1) == ["+folder:a#reader@user:ann"]
        assert await told(theirs, 1) == ["+folder:b#reader@user:eve"]


async def test_tokens_that_are_no_good(serve: Callable[..., Any], monkeypatch: pytest.MonkeyPatch) -> None:
    async with serve() as (client, _):
        token = await client.write_schema(SCHEMA)
        for wrong in ("", "now", "bm93", "####"):
            assert await refused(client.watch(authzed.ZedToken(token=wrong))) is grpc.StatusCode.INVALID_ARGUMENT
        types, filters = ["folder"], [authzed.RelationshipFilter(resource_type="folder")]
        both = client.watch(optional_object_types=types, optional_relationship_filters=filters)
        assert await refused(both) is grpc.StatusCode.INVALID_ARGUMENT
        filters = [authzed.RelationshipFilter(optional_resource_id="ab", optional_resource_id_prefix="a")]
        twice = client.watch(optional_relationship_filters=filters)
        assert await refused(twice) is grpc.StatusCode.INVALID_ARGUMENT
        monkeypatch.setattr("control.relations.adapter.RETENTION", timedelta(days=-1))
        assert await refused(client.watch(token)) is grpc.StatusCode.OUT_OF_RANGE


async def test_old_changes_are_dropped_by_the_next(serve: Callable[..., Any], monkeypatch: pytest.MonkeyPatch) -> None:
    async with serve() as (client, _):
        await client.write_schema(SCHEMA)
        for person in ("ann", "bob"):
            await client.write(f"+folder:a#reader@user:{person}")
        monkeypatch.setattr("control.relations.change_log.RETENTION", timedelta(days=-1))
        await client.write("-folder:a#reader@user:ann")
        assert await asyncio.to_thread(count_changes) == 1


async def test_an_open_transaction_that_holds_watches_back_is_seen(tenant: Tenant) -> None:
    with relation_writers_job() as job, psycopg.connect(**connection.get_connection_params()) as slow:
        slow.execute("SELECT pg_current_xact_id()")
        await job.run()
        assert metrics.RELATION_CHANGES_HELD_SECONDS._value.get() > 0
        slow.rollback()
        await job.run()
        assert metrics.RELATION_CHANGES_HELD_SECONDS._value.get() == 0
