"""Deletes the files of a dropped table with the permissions of the caller who dropped it."""

from __future__ import annotations

import logging
from dataclasses import dataclass

from dataplane.access.mandates import read_mandate
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.objects.delegation import DelegateFactory
from dataplane.ports import ObjectLister
from dataplane.tables.rows import CatalogRows
from dataplane.tasks.registry import TaskDefinition, TaskPayload

logger = logging.getLogger("dataplane.tables.purge")


@dataclass(frozen=True, slots=True)
class TablePurger:
    pool: MetadataPool
    objects: ObjectLister
    delegates: DelegateFactory

    def task_kind(self) -> TaskDefinition:
        return TaskDefinition(TaskKind.PURGE_TABLE, self.run, concurrency=2)

    async def run(self, payload: TaskPayload) -> None:
        """Delete the current objects below the prefix. A versioned bucket keeps every version, locked or not."""
        prefix = payload["prefix"]
        after: str | None = ""
        while after is not None and (bucket := await self.delegates.bucket(payload["bucket"])) is not None:
            # A queued purge reserves its folder, but an operator can requeue a dead one after the folder was reused.
            if await CatalogRows(self.pool, bucket.id).overlaps_table(prefix):
                logger.warning("The purge of %r in %r stopped, because a table uses the folder", prefix, bucket.name)
                return
            delegate = await self.delegates.acting_for(read_mandate(payload["mandate"]))
            page = await self.objects.list_objects(bucket, prefix=prefix, after=after)
            for listed in page.objects:
                await delegate.delete(bucket, listed.key)
            after = page.next_after
