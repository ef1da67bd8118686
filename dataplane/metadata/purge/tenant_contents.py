"""Counts and deletes what a purged tenant has in the regional database, over Django's connection.

Content is only released, as by any deletion, so a blob that another bucket's copy shares stays. The deletions write no
journal rows, which would cause events and replication, and keep the objects' names for longer.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from django.db import router, transaction
from django.db.models import Count, F, Q, Sum

from dataplane.metadata.buckets.bucket_states import DELETE_CATALOG, RETIRE
from dataplane.metadata.database.tables import TASK, UPLOAD, statement
from dataplane.metadata.models import (
    AccessLogRow,
    BucketStateRow,
    IcebergTableRow,
    PackRow,
    PersonalDbEntryRow,
    PersonalDbGroupRow,
    ReturnedVersionRow,
    StandbyChangeRow,
    StandbyPairRow,
    StatisticsRow,
    TextIndexRow,
    UploadPartRow,
    UploadRow,
    VectorBucketRow,
    VectorIndexRow,
)
from dataplane.metadata.packs.garbage import RELEASE_PACK
from dataplane.metadata.packs.moves import LOCK_PACK
from dataplane.metadata.purge.tenant_locks import versions_in
from dataplane.metadata.standby import pair_states
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tasks.subqueues import LIVE_OR_DEAD, SUBQUEUE, Subject
from dataplane.telemetry.traffic import bucket_subject, tenant_subject

_BATCH_SIZE: Final = 500
_CLEANUP_KINDS: Final = (TaskKind.DELETE_OBJECT, TaskKind.DELETE_TIER_COPY, TaskKind.PLACE_BLOB, TaskKind.REPAIR_BLOB)
"""The tasks that concern a blob, which has yet to be deleted or is shared."""

ABORT_UPLOADS = statement(
    f"""
    SELECT abort_upload(bucket_id, upload_id) FROM (
        SELECT bucket_id, upload_id FROM {UPLOAD} WHERE bucket_id = %(bucket_id)s::bigint AND completed IS NULL LIMIT 20
    ) open
    """
)
DISCARD_TASKS = statement(
    f"""
    DELETE FROM {TASK} WHERE kind = ANY (%(kinds)s::text[]) AND {LIVE_OR_DEAD}
        AND {SUBQUEUE} = ANY (%(subqueues)s::text[])
    """
)


def count(tenant_id: int, bucket_ids: Collection[int]) -> dict[str, int]:
    totals = versions_in(bucket_ids).aggregate(
        versions=Count("pk", filter=Q(delete_marker=False)),
        delete_markers=Count("pk", filter=Q(delete_marker=True)),
        bytes=Sum("size", default=0),
    )
    uploads = UploadRow.objects.filter(bucket_id__in=bucket_ids, completed=None)
    parts = UploadPartRow.objects.filter(upload_row_id__in=uploads.values("pk"))
    totals["bytes"] += parts.aggregate(bytes=Sum("size", default=0))["bytes"]
    return {name: int(number) for name, number in totals.items()} | {
        "unfinished_uploads": uploads.count(),
        "tables": IcebergTableRow.objects.filter(bucket_id__in=bucket_ids).count(),
        "personaldb_groups": PersonalDbGroupRow.objects.filter(bucket_id__in=bucket_ids).count(),
        "search_indexes": TextIndexRow.objects.filter(bucket_id__in=bucket_ids).count(),
        "vector_buckets": VectorBucketRow.objects.filter(tenant_id=tenant_id).count(),
        "vector_indexes": VectorIndexRow.objects.filter(bucket__tenant_id=tenant_id).count(),
    }


def retire(bucket_id: int) -> None:
    """Mark a bucket as deleted although it has contents. From then on, nothing can be read or written there."""
    with pair_states.locked(bucket_id):
        pair_states.execute(RETIRE, {"bucket_id": bucket_id})
        StandbyPairRow.objects.filter(pk=bucket_id).delete()


def empty_some(bucket_id: int) -> bool:
    """Delete a part of a retired bucket's contents, and return whether nothing is left."""
    bucket = {"bucket_id": bucket_id}
    with pair_states.locked(bucket_id):
        if not BucketStateRow.objects.filter(pk=bucket_id, deleted=True).exists():
            return False
        if not pair_states.drop_some(bucket_id) or pair_states.execute(ABORT_UPLOADS, bucket):
            return False
        if (group := PersonalDbGroupRow.objects.filter(bucket_id=bucket_id).first()) is not None:
            entries = PersonalDbEntryRow.objects.filter(group_id=group.pk)
            if indexes := list(entries.order_by("index").values_list("index", flat=True)[:_BATCH_SIZE]):
                entries.filter(index__lte=indexes[-1]).delete()
            else:
                group.delete()
            return False
        pair_states.execute(DELETE_CATALOG, bucket)
        for model in (StandbyChangeRow, ReturnedVersionRow, StandbyPairRow, TextIndexRow):
            model._default_manager.filter(bucket_id=bucket_id).delete()
    return True


def delete_rest(tenant_id: int, bucket_ids: Collection[int], webhook_ids: Collection[int]) -> None:
    """Delete what the emptied buckets leave behind, and the tenant's vector buckets."""
    alias = router.db_for_write(PackRow)
    packs = PackRow.objects.filter(bucket_id__in=bucket_ids).values_list("pk", flat=True)
    for pack_id in packs.iterator(_BATCH_SIZE):
        with transaction.atomic(alias):
            for query in (LOCK_PACK, RELEASE_PACK):
                pair_states.execute(query, {"pack_id": pack_id})
    with transaction.atomic(alias):
        vector_buckets = list(VectorBucketRow.objects.select_for_update().filter(tenant_id=tenant_id).values_list("pk"))
        VectorIndexRow.objects.filter(bucket__in=[pk for (pk,) in vector_buckets]).update(bucket=None)
        VectorBucketRow.objects.filter(pk__in=[pk for (pk,) in vector_buckets]).delete()
    UploadRow.objects.filter(bucket_id__in=bucket_ids, completed__isnull=False).delete()
    subjects = [*(Subject("bucket", pk) for pk in bucket_ids), *(Subject("webhook", pk) for pk in webhook_ids)]
    kinds = [kind.value for kind in TaskKind if kind not in _CLEANUP_KINDS]
    pair_states.execute(DISCARD_TASKS, {"kinds": kinds, "subqueues": [s for each in subjects for s in each.subqueues]})


def forget(tenant_id: int, bucket_ids: Collection[int]) -> None:
    """Remove the names and statistics of a tenant that the global database no longer has."""
    states = BucketStateRow.objects.filter(pk__in=bucket_ids, deleted=True)
    StatisticsRow.objects.filter(subject__in=[tenant_subject(tenant_id), *map(bucket_subject, bucket_ids)]).delete()
    states.update(name=None, tenant_id=None, tenant_name=None, epoch=F("epoch") + 1)


def delete_log_lines(tenant_name: str) -> None:
    """Delete the undelivered access log lines of the tenant's buckets."""
    AccessLogRow.objects.filter(source_owner=tenant_name).delete()
