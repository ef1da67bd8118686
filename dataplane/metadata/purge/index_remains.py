"""Tells whether the contents of a deleted text index have yet to be removed, over Django's connection."""

from __future__ import annotations

from dataplane.metadata.models import IndexDocumentRow, IndexPassageRow, TextIndexRow, VectorBucketRow
from dataplane.metadata.models.text_index import IndexEntryRow, IndexRetryRow
from dataplane.metadata.models.vector import SYNTHETIC_TENANT_BASE


def exist() -> bool:
    """Skip from one index to the next in each table, so that the size of the other indexes does not matter."""
    present = set(TextIndexRow.objects.values_list("pk", flat=True))
    for model in (IndexDocumentRow, IndexEntryRow, IndexPassageRow, IndexRetryRow):
        ids, after = model._default_manager.order_by("index_id").values_list("index_id", flat=True), 0
        while (after := ids.filter(index_id__gt=after).first() or 0) in present:
            continue
        if after:
            return True
    embedded = VectorBucketRow.objects.filter(tenant_id__gte=SYNTHETIC_TENANT_BASE).values_list("tenant_id", flat=True)
    return any(owner - SYNTHETIC_TENANT_BASE not in present for owner in embedded)
