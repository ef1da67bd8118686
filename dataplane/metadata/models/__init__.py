"""The models of the regional database. Their rows are written by the SQL in `dataplane`, with few exceptions.

The tables of objects have no foreign keys, so the writing transactions keep these invariants. Tests check them with
`assert_consistent`.

- A key with any rows has exactly one current version, which is its newest by both `id` and `version_position`. It has
  at most one null version.
- A late replica or import gives new row IDs to the newer versions of its key, so a row ID is no position across
  statements. A plain put that overwrites keeps the row ID.
- A version's data is in at most one place: `body`, `blob_id`, `pack_id`, or `part_count` rows of `version_part`.
- `blob.refs` counts the references from `object_version`, `version_part`, `upload_part`, `pack` and `retired_blobs`. A
  pack holds one, however many versions it contains.
- A blob without references has one DeleteObject task, and is never referenced again.
- A pack's `live_bytes`, minus its rows in `pack_garbage`, is the stored size of its versions, each at least 1 KiB.
- A bucket's usage is its row in `bucket_usage` plus the later changes in `journal`.
"""

from __future__ import annotations

from dataplane.metadata.models.access_log import AccessLogRow
from dataplane.metadata.models.blob import BlobRow
from dataplane.metadata.models.bucket_state import (
    BucketStateRow,
    BucketUsageRow,
    ClosedTenantRow,
    CompressionChangeRow,
    CompressionSavingRow,
)
from dataplane.metadata.models.closed_key import ClosedKeyRow
from dataplane.metadata.models.iceberg import IcebergNamespaceRow, IcebergTableRow
from dataplane.metadata.models.journal import JournalCursorRow, JournalRow
from dataplane.metadata.models.object_version import ObjectVersionRow, VersionPartRow
from dataplane.metadata.models.pack import PackGarbageRow, PackRow, PackStateRow, RetiredBlobsRow, StagedVersionRow
from dataplane.metadata.models.personaldb import PersonalDbEntryRow, PersonalDbGroupRow, PersonalDbKeyRow
from dataplane.metadata.models.put_token import PutTokenRow
from dataplane.metadata.models.queue import LeaseRow, TaskRow
from dataplane.metadata.models.region import (
    GlobalCopyChangeRow,
    GlobalCopyRow,
    RegionLabelRow,
    ReplicaReceiptRow,
    StoreNumberRow,
)
from dataplane.metadata.models.rename_token import RenameTokenRow
from dataplane.metadata.models.standby import ReturnedVersionRow, StandbyChangeRow, StandbyContactRow, StandbyPairRow
from dataplane.metadata.models.statistics import StatisticsRow
from dataplane.metadata.models.text_index import IndexDocumentRow, IndexPassageRow, TextIndexRow
from dataplane.metadata.models.tier import BlobUserRow, TierCopyRow, TierRow
from dataplane.metadata.models.trace import TracedRow, TraceWatcherRow
from dataplane.metadata.models.upload import UploadPartRow, UploadRow
from dataplane.metadata.models.usage import ClassChangeRow, UsageBatchRow, UsageDayRow, UsageLedgerRow, UsageWriterRow
from dataplane.metadata.models.user_lease import UserLeaseRow
from dataplane.metadata.models.vector import VectorBucketRow, VectorIndexRow, VectorItemRow

__all__ = [
    "AccessLogRow",
    "BlobRow",
    "BlobUserRow",
    "BucketStateRow",
    "BucketUsageRow",
    "ClassChangeRow",
    "ClosedKeyRow",
    "ClosedTenantRow",
    "CompressionChangeRow",
    "CompressionSavingRow",
    "GlobalCopyChangeRow",
    "GlobalCopyRow",
    "IcebergNamespaceRow",
    "IcebergTableRow",
    "IndexDocumentRow",
    "IndexPassageRow",
    "JournalCursorRow",
    "JournalRow",
    "LeaseRow",
    "ObjectVersionRow",
    "PackGarbageRow",
    "PackRow",
    "PackStateRow",
    "PersonalDbEntryRow",
    "PersonalDbGroupRow",
    "PersonalDbKeyRow",
    "PutTokenRow",
    "RegionLabelRow",
    "RenameTokenRow",
    "ReplicaReceiptRow",
    "RetiredBlobsRow",
    "ReturnedVersionRow",
    "StagedVersionRow",
    "StandbyChangeRow",
    "StandbyContactRow",
    "StandbyPairRow",
    "StatisticsRow",
    "StoreNumberRow",
    "TaskRow",
    "TextIndexRow",
    "TierCopyRow",
    "TierRow",
    "TraceWatcherRow",
    "TracedRow",
    "UploadPartRow",
    "UploadRow",
    "UsageBatchRow",
    "UsageDayRow",
    "UsageLedgerRow",
    "UsageWriterRow",
    "UserLeaseRow",
    "VectorBucketRow",
    "VectorIndexRow",
    "VectorItemRow",
    "VersionPartRow",
]
