"""Writes the files that are derived from PersonalDB groups, whenever a group or the rights of a reader change.

They are ordinary objects of its bucket: who may read the object may read the file. Must not know: who stores buckets.
"""

from __future__ import annotations

import logging
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass, replace
from typing import Final

from dataplane import metrics
from dataplane.authz.port import HeldPermissions
from dataplane.contracts import BucketRecord, ObjectAttributes, ObjectHeaders
from dataplane.errors import DomainError, InvalidArgument
from dataplane.jobs.leased import LeaseKeeper
from dataplane.jobs.projection_readers import find_readers
from dataplane.leases.state import HeldLease
from dataplane.metadata.personaldb.group_rows import Group, GroupRows
from dataplane.metadata.personaldb.projection_rows import Projected
from dataplane.objects.store import ObjectStore
from dataplane.objects.whole_body import WholeBody
from dataplane.personaldb.entries import read_statement
from dataplane.personaldb.projections import Projections
from dataplane.tasks.registry import UNCHANGED_REST_SECONDS, PeriodicJob

logger = logging.getLogger(__name__)

EVERY_SECONDS: Final = 2.0
_READERS_AT_ONCE: Final = 20
"""Groups whose readers are looked up in a turn."""
_ATTRIBUTES: Final = ObjectAttributes(headers=ObjectHeaders(content_type="application/vnd.sqlite3"))

FindBucket = Callable[[int], Awaitable[BucketRecord | None]]


@dataclass(frozen=True, slots=True)
class _Files:
    """Of a group's bucket."""

    objects: ObjectStore
    bucket: BucketRecord
    group: str

    async def read(self, name: str) -> AsyncIterator[bytes | memoryview]:
        version = await self.objects.open(self.bucket, f"{self.group}/{name}")
        if version.seal is not None:
            raise InvalidArgument("projection", name, "the group's changes are encrypted with a key of their own")
        async for piece in self.objects.read(version, 0, version.size):
            yield piece

    async def write(self, key: str, data: bytes) -> None:
        await self.objects.put(self.bucket, key, WholeBody(data), replace(_ATTRIBUTES, owner=self.bucket.tenant_name))


class ProjectPersonalDbs:
    def __init__(
        self,
        rows: GroupRows,
        projections: Projections,
        objects: ObjectStore,
        bucket: FindBucket,
        permissions: HeldPermissions,
    ) -> None:
        self._rows = rows
        self._projections = projections
        self._objects = objects
        self._bucket = bucket
        self._permissions = permissions
        self._after = 0
        """The last group whose readers were looked up."""

    def periodic_job(self, keeper: LeaseKeeper) -> PeriodicJob:
        return keeper.periodic(
            "personaldb-projections", self.run, EVERY_SECONDS, is_due=self._is_due, rest_seconds=UNCHANGED_REST_SECONDS
        )

    async def _is_due(self) -> bool:
        await self._look_at_readers()
        return bool(await self._rows.projections.due())

    async def _look_at_readers(self) -> None:
        """Files are due again where relationships allow their readers something else by now."""
        groups = await self._rows.projections.with_readers(self._after, _READERS_AT_ONCE)
        self._after = groups[-1][0] if len(groups) == _READERS_AT_ONCE else 0
        for group_id, bucket_id, name in groups:
            former = await self._rows.projections.get(group_id)
            if (bucket := await self._bucket(bucket_id)) is not None:
                readers = await find_readers(self._permissions, bucket, name, former.definition)
                if readers.fingerprint != former.readers:
                    await self._rows.projections.reach(group_id, Projected(former.definition, 0))

    async def run(self, _lease: HeldLease) -> None:
        for bucket_id, name in await self._rows.projections.due():
            try:
                bucket = await self._bucket(bucket_id)
                if bucket is not None:
                    await self._write(bucket, name, await self._rows.find(bucket_id, name))
            except DomainError as error:  # of the databases or the stores: the next time
                logger.warning("PersonalDB projection failed", extra={"group": name, "reason": str(error)})

    async def _write(self, bucket: BucketRecord, name: str, group: Group) -> None:
        former = await self._rows.projections.get(group.id)
        missing = await self._rows.projections.first_missing(group.id, former.index)
        readers = await find_readers(self._permissions, bucket, name, former.definition)
        files, fault = _Files(self._objects, bucket, name), readers.fault
        try:
            await self._projections.write(group, former.definition, readers.shared, files.read, files.write)
        except InvalidArgument as error:  # until the group or the definition changes
            fault = str(error)
        await self._rows.projections.reach(
            group.id, Projected(former.definition, group.head_index, fault, readers.fingerprint)
        )
        if missing is not None and former.index:
            metrics.PERSONALDB_LAG_SECONDS.set(time.time() - read_statement(missing).time / 1e6)
