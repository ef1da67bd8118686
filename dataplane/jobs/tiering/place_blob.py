"""The PlaceBlob task, which compares a blob with the storage class of its versions and moves it until they agree."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from uuid import UUID

from dataplane.contracts.objects import STORAGE_CLASSES
from dataplane.contracts.storage import BlobRecord, ErasureProfile
from dataplane.jobs.redundancy.recode import BlobRecoder
from dataplane.jobs.tiering.transfers import RETRY_FOREVER, WAITING_PRIORITY, TierTransfers
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tiers.awaited_moves import RECHECK_SECONDS, AwaitedMoves
from dataplane.metadata.tiers.blob_classes import BlobClassRows, BlobReferences
from dataplane.metadata.tiers.copy_rows import TierCopyRows
from dataplane.metadata.tiers.lookups import tier_ids
from dataplane.placement.balance import RebalancePlanner
from dataplane.tasks.registry import FailedWithPriority, TaskDefinition, TaskPayload, TaskPostponed

MAX_STEPS = 8
"""The number of steps in one attempt. A move between two tiers takes five."""
LONGEST_SECONDS = 86400.0


class PlaceBlobHandler:
    def __init__(
        self,
        pool: MetadataPool,
        transfers: TierTransfers,
        recoder: BlobRecoder,
        planner: Callable[[], RebalancePlanner],
        class_profiles: Mapping[str, ErasureProfile],
    ) -> None:
        self._pool = pool
        self._classes = BlobClassRows(pool)
        self._copies = TierCopyRows(pool)
        self._awaited = AwaitedMoves(pool)
        self._transfers = transfers
        self._recoder = recoder
        self._planner = planner
        self._class_profiles = class_profiles

    def task_kind(self) -> TaskDefinition:
        return TaskDefinition(TaskKind.PLACE_BLOB, self.run, RETRY_FOREVER, longest_seconds=LONGEST_SECONDS)

    def report_task(self) -> TaskDefinition:
        return TaskDefinition(TaskKind.REPORT_MOVE, self.report, RETRY_FOREVER)

    async def report(self, payload: TaskPayload) -> None:
        if payload and not await self._awaited.report_version(payload["row_id"], payload["event"]):
            raise TaskPostponed("the data has not moved yet", RECHECK_SECONDS)

    async def run(self, payload: TaskPayload) -> None:
        blob_id = UUID(payload["blob_id"])
        for _ in range(MAX_STEPS):
            await self._copies.release_unused(blob_id)
            use = await self._classes.use_of(blob_id)
            if use is None or not use.is_referenced:
                await self._classes.forget_users(blob_id)
                return
            if not await self._step(use):
                return
        raise FailedWithPriority(f"blob {blob_id} keeps changing while it is moved", priority=WAITING_PRIORITY)

    async def _step(self, use: BlobReferences) -> bool:
        """Make one change, and return whether another may be needed."""
        blob, tiers = use.blob, await tier_ids(self._pool)
        storage_class = min(use.classes, key=lambda name: (name in tiers, _coldness(name), name))
        tier_id, is_restored = tiers.get(storage_class) if blob.size else None, use.restored_seconds > 0
        wanted = self._wanted_profile(blob, storage_class)
        if (blob.storage_class, blob.wanted_profile) != (storage_class, wanted):
            await self._classes.set_class(blob.id, storage_class, wanted)
        elif blob.tier_copy is None:
            if tier_id is None:
                await self._move_locally(blob)
                return False
            await self._transfers.upload(blob, tier_id, keep_shards=is_restored)
        elif blob.is_remote and (is_restored or blob.tier_copy.tier_id != tier_id):
            await self._transfers.recall(blob)
        elif blob.tier_copy.tier_id != tier_id:
            await self._copies.detach(blob)
        elif blob.stores and not is_restored:
            await self._transfers.drop_shards(blob)
        else:
            await self._copies.set_versions(blob.tier_copy.id, use.versions)
            await self._awaited.report_blob(blob.id)
            if is_restored:
                await self._classes.place_at_expiry(use)
            return False
        return True

    def _wanted_profile(self, blob: BlobRecord, storage_class: str) -> ErasureProfile | None:
        """Return the profile of the new class, or else the blob's own unless that came from its previous class."""
        had_class_profile = (blob.storage_class or STORAGE_CLASSES[0]) in self._class_profiles
        return self._class_profiles.get(storage_class, None if had_class_profile else blob.wanted_profile)

    async def _move_locally(self, blob: BlobRecord) -> None:
        """Re-encode a blob that lacks the drives or the profile of its class. Rebalancing makes other improvements."""
        planner = self._planner().for_class(blob.storage_class)
        profile = self._class_profiles.get(blob.storage_class or "", blob.profile)
        if not planner.is_on_other_drives(blob) and (profile == blob.profile or not planner.policy.allows(profile)):
            return
        if not await self._recoder.run(None, blob, planner.full_stripe(blob.wanted_profile), planner.numbers):
            raise FailedWithPriority(
                f"blob {blob.id} could not be moved: the drives of {blob.storage_class} are full or unavailable",
                priority=WAITING_PRIORITY,
            )


def _coldness(storage_class: str) -> int:
    return STORAGE_CLASSES.index(storage_class) if storage_class in STORAGE_CLASSES else len(STORAGE_CLASSES)
