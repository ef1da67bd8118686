"""Sets up the jobs that pack small objects, and that return the space of deleted ones from packs and tables."""

from __future__ import annotations

from functools import partial

from anvil_durability.databases.configured_urls import urls_by_alias
from anvil_durability.databases.db_router import REGIONAL_ALIAS
from anvil_durability.databases.in_thread import in_thread
from anvil_site.configuration.options import Options
from anvil_site.node.drives.database_shrinking import DatabaseShrinking
from anvil_site.node.engine import Engine
from anvil_site.node.features.storage.past_states import recoverable_period
from control.models import Bucket
from dataplane.contracts.packs import DEFAULT_WAIT_SECONDS
from dataplane.contracts.storage import ErasureProfile
from dataplane.erasure.profile import parse_profile
from dataplane.jobs.packing.compaction import Compactor
from dataplane.jobs.packing.deferral import Deferral
from dataplane.jobs.packing.pack_writer import PackWriter
from dataplane.jobs.packing.packer import NAME, Packer, PackSettings
from dataplane.metadata.packs.garbage import GarbageRows
from dataplane.metadata.packs.moves import PackMoves
from dataplane.metadata.packs.staging import StagingRows
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.registry import LONG_IDLE_INTERVAL_SECONDS, PeriodicJob


def packing_jobs(options: Options, engine: Engine, keeper: LeaseManager) -> list[PeriodicJob]:
    """Return the jobs. Existing packs are compacted even if packing is off."""
    pool, class_profiles = engine.metadata.pool, dict(options.storage_class_profiles)

    async def wanted_profile(bucket_id: int, storage_class: str) -> ErasureProfile | None:
        return class_profiles.get(storage_class) or await in_thread(_bucket_profile, bucket_id)

    def capacity_bytes() -> int:
        return sum(max(0, store.total_bytes) for store in engine.stores.conditions().values())

    staging, garbage = StagingRows(pool), GarbageRows(pool)
    writer = PackWriter(PackMoves(pool), engine.shard_reader, lambda: engine.shard_writer.settings, wanted_profile)
    if options.pack_after_seconds is None:
        settings = PackSettings(DEFAULT_WAIT_SECONDS, defers=True)
    else:
        settings = PackSettings(options.pack_after_seconds or LONG_IDLE_INTERVAL_SECONDS)
    snapshot_period = partial(recoverable_period, options, pool)
    compaction = Compactor(garbage, writer, keeper, snapshot_period, settings).periodic_jobs()
    if engine.database_store is not None:
        url = urls_by_alias(options)[REGIONAL_ALIAS]
        compaction += DatabaseShrinking(url, engine.database_store, engine.own_stores).periodic_jobs()
    if options.pack_after_seconds == 0:
        return [*compaction, PeriodicJob(NAME, staging.stop, LONG_IDLE_INTERVAL_SECONDS)]
    deferral = Deferral(staging, capacity_bytes)
    packer = Packer(staging, garbage, writer, keeper, deferral=deferral, settings=settings)
    return [*compaction, *packer.periodic_jobs()]


def _bucket_profile(bucket_id: int) -> ErasureProfile | None:
    text = Bucket.objects.filter(pk=bucket_id).values_list("profile", flat=True).first()
    return parse_profile(text) if text else None
