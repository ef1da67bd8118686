"""The models of the regional database. Their rows are written by the SQL in `dataplane`, with few exceptions."""

from __future__ import annotations

from dataplane.metadata.models.access_log import AccessLogRow
from dataplane.metadata.models.blob import BlobRow
from dataplane.metadata.models.bucket_state import (
    BucketStateRow,
    BucketUsageRow,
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
from dataplane.metadata.models.region import RegionLabelRow, StoreNumberRow
from dataplane.metadata.models.rename_token import RenameTokenRow
from dataplane.metadata.models.statistics import StatisticsRow
from dataplane.metadata.models.text_index import IndexDocumentRow, IndexPassageRow, TextIndexRow
from dataplane.metadata.models.tier import BlobUserRow, TierCopyRow, TierRow
from dataplane.metadata.models.trace import TracedRow, TraceWatcherRow
from dataplane.metadata.models.upload import UploadPartRow, UploadRow
from dataplane.metadata.models.user_lease import UserLeaseRow
from dataplane.metadata.models.vector import VectorBucketRow, VectorIndexRow, VectorItemRow

__all__ = [
    "AccessLogRow",
    "BlobRow",
    "BlobUserRow",
    "BucketStateRow",
    "BucketUsageRow",
    "ClosedKeyRow",
    "CompressionChangeRow",
    "CompressionSavingRow",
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
    "RetiredBlobsRow",
    "StagedVersionRow",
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
    "UserLeaseRow",
    "VectorBucketRow",
    "VectorIndexRow",
    "VectorItemRow",
    "VersionPartRow",
]
