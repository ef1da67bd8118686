"""Writes the files that are derived from PersonalDB groups, whenever a group or the rights of a reader change.

The files are ordinary objects of the group's bucket. They are written on behalf of the principal who defined them.
"""

from __future__ import annotations

import logging
import time
from collections.abc import AsyncIterator, Iterable
from dataclasses import dataclass, field, replace
from typing import Final

from anvil.personaldb.format.entries import read_statement
from dataplane.access.mandates import owner_mandate, read_mandate
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import WriteConditions
from dataplane.errors import BadInput, DomainError, InvalidArgument, NoSuchKey, Unavailable, VaultUnavailable
from dataplane.objects.delegation import Delegate, DelegateFactory
from dataplane.personaldb.postgres.group_rows import GroupRows, PersonalDbGroup
from dataplane.personaldb.postgres.projection_rows import ProjectionState
from dataplane.personaldb.projection_readers import ReaderAccess, find_readers
from dataplane.personaldb.projections import (
    CONTENT_TYPE,
    ProjectionBuilder,
    ProjectionDefinition,
    file_metadata,
    is_file_of,
    is_generated,
    may_be_unmarked_file,
)
from dataplane.relations.port import PermissionSource
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import LONG_IDLE_INTERVAL_SECONDS, PeriodicJob
from dataplane.telemetry import metrics

logger = logging.getLogger("dataplane.personaldb.projection_job")

INTERVAL_SECONDS: Final = 2.0
_READER_BATCH_SIZE: Final = 20
"""The number of groups whose readers are checked per run."""
RETRY_SECONDS: Final = 30.0
"""The delay before a rejected write of the files is retried, for example after a policy or quota error."""


@dataclass(frozen=True, slots=True)
class _GroupFiles:
    """The objects of a group's bucket, as the author of the projections may read and write them."""

    delegate: Delegate
    bucket: BucketRecord
    name: str
    group: PersonalDbGroup
    _conditions: dict[str, WriteConditions] = field(default_factory=dict)

    async def writable(self, definition: ProjectionDefinition) -> tuple[ProjectionDefinition, str | None]:
        """Return the files whose key is valid and not taken, and what is wrong with the others.

        Raise `AccessDenied` before any file is made unless the author may read the group and write all of them.
        """
        await self.delegate.require_read(self.bucket, self.name)
        valid, fault = {}, None
        for key, spec in definition.items():
            try:
                await self.delegate.require_write(self.bucket, key)
                self._conditions[key] = await self._require_replaceable(key, spec)
                valid[key] = spec
            except BadInput as error:  # Earlier releases accepted any key.
                fault = str(error)
        return valid, fault

    async def _require_replaceable(self, key: str, tables: Iterable[str]) -> WriteConditions:
        """Raise `InvalidArgument` if another object has the key. Return the conditions that protect a later one."""
        try:
            found = await self.delegate.find_replaced(self.bucket, key)
            is_own = is_file_of(self.group, found)
            if not is_own and may_be_unmarked_file(found):
                opened = await self.delegate.find_replaced(self.bucket, key, with_content=True)
                pieces = [bytes(piece) async for piece in self.delegate.read(opened, 0, min(found.size, opened.size))]
                is_own = is_generated(b"".join(pieces), tables)
        except NoSuchKey:
            return WriteConditions(if_none_match=True)
        if not is_own:
            reason = "Another object has this key. Delete it or choose another key, and define the projections again."
            raise InvalidArgument("projection", key, reason)
        return WriteConditions(if_match=found.etag)

    async def read(self, name: str) -> AsyncIterator[bytes | memoryview]:
        version = await self.delegate.open(self.bucket, f"{self.name}/{name}")
        async for piece in self.delegate.read(version, 0, version.size):
            yield piece

    async def write(self, key: str, data: bytes) -> None:
        metadata, conditions = file_metadata(self.group, key), self._conditions[key]
        await self.delegate.put(
            self.bucket, key, data, content_type=CONTENT_TYPE, metadata=metadata, conditions=conditions
        )


class ProjectionJob:
    def __init__(
        self, rows: GroupRows, projections: ProjectionBuilder, delegates: DelegateFactory, permissions: PermissionSource
    ) -> None:
        self._rows = rows
        self._projections = projections
        self._delegates = delegates
        self._permissions = permissions
        self._after = 0
        """The last group whose readers were looked up."""

    def periodic_job(self, keeper: LeaseManager) -> PeriodicJob:
        return keeper.periodic(
            "personaldb-projections",
            self.run,
            INTERVAL_SECONDS,
            is_due=self._is_due,
            rest_seconds=LONG_IDLE_INTERVAL_SECONDS,
        )

    async def _is_due(self) -> bool:
        await self._check_readers()
        return bool(await self._rows.projections.due())

    async def _check_readers(self) -> None:
        """Mark projections as due if the relationships that determine their readers' access have changed."""
        groups = await self._rows.projections.with_readers(self._after, _READER_BATCH_SIZE)
        self._after = groups[-1][0] if len(groups) == _READER_BATCH_SIZE else 0
        for group_id, bucket_id, name in groups:
            previous = await self._rows.projections.get(group_id)
            if (bucket := await self._delegates.bucket(bucket_id)) is not None:
                readers = await find_readers(self._permissions, bucket, name, previous.definition)
                if readers.fingerprint != previous.readers:
                    await self._rows.projections.reach(
                        group_id, ProjectionState(previous.definition, 0, mandate=previous.mandate)
                    )

    async def run(self, _lease: HeldLease) -> None:
        for bucket_id, name in await self._rows.projections.due():
            try:
                bucket = await self._delegates.bucket(bucket_id)
                if bucket is not None:
                    await self._write(bucket, name, await self._rows.find(bucket_id, name))
            except DomainError as error:  # A database or store failed; the next run retries.
                logger.warning("PersonalDB projection failed", extra={"group": name, "reason": str(error)})

    async def _write(self, bucket: BucketRecord, name: str, group: PersonalDbGroup) -> None:
        previous = await self._rows.projections.get(group.id)
        missing = await self._rows.projections.first_missing(group.id, previous.index)
        readers = await find_readers(self._permissions, bucket, name, previous.definition)
        try:
            fault = await self._write_files(bucket, name, group, previous, readers)
        except DomainError as refusal:
            # Vault affects only some buckets, whose groups would fill every batch unless they are postponed.
            if isinstance(refusal, Unavailable) and not isinstance(refusal, VaultUnavailable):
                raise
            await self._rows.projections.postpone(group.id, previous, str(refusal), RETRY_SECONDS)
            return
        reached = replace(previous, index=group.head_index, fault=fault, readers=readers.fingerprint)
        await self._rows.projections.reach(group.id, reached)
        if missing is not None and previous.index:
            metrics.PERSONALDB_LAG_SECONDS.set(time.time() - read_statement(missing).time / 1e6)

    async def _write_files(
        self, bucket: BucketRecord, name: str, group: PersonalDbGroup, previous: ProjectionState, readers: ReaderAccess
    ) -> str | None:
        """Write the projection files. Return any fault that will last until the group or the definition changes."""
        mandate = owner_mandate(bucket) if previous.mandate is None else read_mandate(previous.mandate)
        files = _GroupFiles(await self._delegates.acting_for(mandate), bucket, name, group)
        definition, fault = await files.writable(previous.definition)
        try:
            await self._projections.write(group, definition, readers.shared, files.read, files.write)
        except InvalidArgument as error:
            return str(error)
        return fault or readers.fault
