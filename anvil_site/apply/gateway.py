"""Reads and writes bucket settings through S3's own handlers, inside the calling thread's database transactions.

The handlers are coroutines. They run in another thread, and every query returns to the caller's connections.
"""

from __future__ import annotations

import asyncio
import dataclasses
from collections.abc import Callable, Collection, Mapping
from contextlib import aclosing
from datetime import datetime
from typing import Any, TypeVar, cast

import psycopg
from asgiref.sync import async_to_sync, sync_to_async
from django.db import connections

from anvil_durability.databases.db_router import REGIONAL_ALIAS
from anvil_site.configuration.options import Options
from anvil_site.configuration.region_names import former_region_names
from anvil_site.node.features.buckets.replication import replica_sender
from control.deployment import get_deployment
from control.directory.lookups import DjangoDirectory
from control.directory.orm_threads import OrmThreadPool
from control.directory.subscriptions import remote_ids, webhook_ids
from dataplane.contracts.buckets import BucketRecord, BucketState, DefaultRetention, Versioning
from dataplane.errors import NoSuchBucket
from dataplane.metadata.buckets import bucket_rows
from dataplane.metadata.database.arrays import register_types
from dataplane.metadata.tasks.task_enqueue import NewTask, enqueue
from dataplane.metadata.tiers.lookups import tier_ids
from dataplane.notifications.job import message_task
from dataplane.replication.backfill import bucket_task
from s3gateway.delegation.owner_calls import call_as_owner, settings_services
from s3gateway.http.response import Response
from s3gateway.settings import GatewaySettings

R = TypeVar("R")
_TASK_DELAY_SECONDS = 5.0
"""The regional database commits first, and its tasks need the rows of the global one."""


class _CallingThread(OrmThreadPool):
    def submit(self, function: Callable[..., R], *arguments: object) -> asyncio.Future[R]:
        return asyncio.ensure_future(sync_to_async(function)(*arguments))


@dataclasses.dataclass(frozen=True, slots=True)
class _Rows:
    rows: list[Any]

    async def fetchone(self) -> Any:
        return next(iter(self.rows), None)


class _RegionalConnection:
    """Implements `DatabaseReader` and `StatementExecutor` with Django's regional connection."""

    async def read(self, query: bytes, parameters: Mapping[str, object], **_: object) -> list[Any]:
        def fetch() -> list[Any]:
            database = connections[REGIONAL_ALIAS]
            database.ensure_connection()
            # Django's own cursor cannot send the engine's binary arrays.
            with database.wrap_database_errors, psycopg.Cursor(database.connection) as cursor:
                register_types(cursor.adapters)
                cursor.execute(query, parameters, prepare=False)
                return cursor.fetchall() if cursor.description else []

        return await sync_to_async(fetch)()

    async def execute(self, statement: bytes, parameters: Mapping[str, object], **_: object) -> _Rows:
        return _Rows(await self.read(statement, parameters))


_REGIONAL = _RegionalConnection()


class _BucketStates:
    """Implements `BucketStates`."""

    async def bucket_state(self, bucket: BucketRecord) -> BucketState:
        state = await bucket_rows.bucket_state(_REGIONAL, bucket.id)
        if state is None or state.deleted:
            raise NoSuchBucket(bucket.name)
        return state

    async def has_public_versions(self, bucket: BucketRecord) -> bool:
        return await bucket_rows.has_public_versions(_REGIONAL, bucket.id)

    async def set_versioning(self, bucket: BucketRecord, versioning: Versioning) -> None:
        await bucket_rows.set_versioning(_REGIONAL, bucket.id, versioning)

    async def set_object_lock(self, bucket: BucketRecord, default: DefaultRetention | None) -> None:
        await bucket_rows.set_object_lock(_REGIONAL, bucket.id, default)

    async def tier_names(self) -> Collection[str]:
        return await tier_ids(_REGIONAL)


class _Destinations:
    """Implements `dataplane.ports.WebhookRegistry`."""

    async def ids(self, bucket: BucketRecord) -> Mapping[str, int]:
        return (await sync_to_async(webhook_ids)([bucket.tenant_id])).get(bucket.tenant_id, {})

    async def remotes(self, bucket: BucketRecord) -> Mapping[str, int]:
        return await sync_to_async(remote_ids)(bucket.tenant_id)

    async def replicate_existing(self, bucket: BucketRecord, *, verify: bool) -> None:
        await self._enqueue([bucket_task(bucket.id, verify=verify)])

    async def now(self) -> datetime:
        [(now,)] = await _REGIONAL.read(b"SELECT clock_timestamp()", {})
        return cast(datetime, now)

    async def settle(self, *, minio_format: bool = False) -> None:
        """Do not wait, because no reader of the journal can pass the open transaction."""

    async def send(self, webhook_ids: Collection[int], name: str, message: Mapping[str, object]) -> None:
        await self._enqueue([message_task(webhook_id, name, message) for webhook_id in webhook_ids])

    async def _enqueue(self, tasks: list[NewTask]) -> None:
        await enqueue(_REGIONAL, [dataclasses.replace(task, delay_seconds=_TASK_DELAY_SECONDS) for task in tasks])


@dataclasses.dataclass(frozen=True, slots=True)
class _AccessLogs:
    """Implements `PendingLogs`. The nodes deliver the waiting lines later."""

    roll_seconds: int

    async def flush(self, *_: object, **__: object) -> None:
        return None


class SettingsGateway:
    def __init__(self, options: Options, actor: str) -> None:
        self._actor = actor
        self._options = options
        self._access_logs = _AccessLogs(round(options.access_log_roll_seconds))
        self._settings = GatewaySettings(
            former_regions=former_region_names(),
            region=options.region,
            accountless_tenant=options.accountless_tenant,
            encrypts_at_rest=options.encrypt_at_rest,
        )

    def call(
        self, operation: str, bucket: str, query: str = "", body: str = "", headers: Mapping[bytes, bytes] | None = None
    ) -> Response:
        """Run an S3 operation on a bucket. Raises `S3Error` or `DomainError`."""
        deployment = get_deployment()
        # A directory caches what a rollback may undo, so it serves one call.
        directory = DjangoDirectory(
            key_ring=deployment.key_ring,
            regional=deployment.regional,
            accountless_tenant=self._settings.accountless_tenant,
            threads=_CallingThread("apply", 1, repeatable=False),
        )
        sender = replica_sender(self._options)
        services = settings_services(
            directory, _BucketStates(), self._settings, self._access_logs, _Destinations(), regions=sender
        )

        async def run() -> Response:
            if (record := await directory.bucket(bucket)) is None:
                raise NoSuchBucket(bucket)
            async with aclosing(sender):
                return await call_as_owner(
                    services,
                    operation,
                    record,
                    actor=self._actor,
                    query=query,
                    headers=headers or {},
                    body=body.encode(),
                )

        try:
            return async_to_sync(run)()
        finally:
            directory.close()
