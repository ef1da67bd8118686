"""Table and column names for raw SQL, derived from the models, and the `Statement` type.

Statements are module-level constants, so that the tests can find each one and prepare it against the migrated schema.

A statement is planned once, often while its table is empty and a sequential scan looks cheapest. Find rows with
`LATERAL ... LIMIT 1` or `= ANY`, whose plans stay fast as the table grows.
"""

from __future__ import annotations

import psycopg._queries
from django.db import models

from dataplane.metadata.models import (
    AccessLogRow,
    BlobRow,
    BlobUserRow,
    BucketStateRow,
    BucketUsageRow,
    ClassChangeRow,
    CompressionChangeRow,
    CompressionSavingRow,
    IcebergNamespaceRow,
    IcebergTableRow,
    IndexDocumentRow,
    IndexPassageRow,
    JournalCursorRow,
    JournalRow,
    LeaseRow,
    ObjectVersionRow,
    PackGarbageRow,
    PackRow,
    PackStateRow,
    PersonalDbEntryRow,
    PersonalDbGroupRow,
    PersonalDbKeyRow,
    PutTokenRow,
    RenameTokenRow,
    ReplicaReceiptRow,
    RetiredBlobsRow,
    ReturnedVersionRow,
    StagedVersionRow,
    StandbyChangeRow,
    StandbyContactRow,
    StandbyPairRow,
    StatisticsRow,
    TaskRow,
    TextIndexRow,
    TierCopyRow,
    TierRow,
    TracedRow,
    TraceWatcherRow,
    UploadPartRow,
    UploadRow,
    UsageBatchRow,
    UsageDayRow,
    UsageLedgerRow,
    UsageWriterRow,
    UserLeaseRow,
    VectorBucketRow,
    VectorIndexRow,
    VectorItemRow,
    VersionPartRow,
)
from dataplane.metadata.models.text_index import IndexEntryRow, IndexRetryRow

# psycopg caches parsed statements up to this length. The default of 4,096 bytes is too short for the most frequent
# statement, and there is no public setting.
psycopg._queries.MAX_CACHED_STATEMENT_LENGTH = 16_384


class Statement(bytes):
    """SQL with named placeholders (`%(name)s`). A placeholder needs a cast if its type cannot be inferred."""

    __slots__ = ()


def statement(text: str) -> Statement:
    return Statement(text.encode())


def columns(model: type[models.Model], *names: str, prefix: str = "") -> str:
    """Return the comma-separated column names of the given fields. Raises `FieldDoesNotExist` for unknown ones."""
    return ", ".join(prefix + column(model, name) for name in names)


def column(model: type[models.Model], name: str) -> str:
    field = model._meta.get_field(name)
    assert isinstance(field, models.Field) and field.column is not None, name
    return field.column


ACCESS_LOG = AccessLogRow._meta.db_table
BLOB = BlobRow._meta.db_table
BLOB_USER = BlobUserRow._meta.db_table
BUCKET_STATE = BucketStateRow._meta.db_table
BUCKET_USAGE = BucketUsageRow._meta.db_table
CLASS_CHANGE = ClassChangeRow._meta.db_table
COMPRESSION_CHANGE = CompressionChangeRow._meta.db_table
COMPRESSION_SAVING = CompressionSavingRow._meta.db_table
ICEBERG_NAMESPACE = IcebergNamespaceRow._meta.db_table
ICEBERG_TABLE = IcebergTableRow._meta.db_table
INDEX_DOCUMENT = IndexDocumentRow._meta.db_table
INDEX_ENTRY = IndexEntryRow._meta.db_table
INDEX_PASSAGE = IndexPassageRow._meta.db_table
INDEX_RETRY = IndexRetryRow._meta.db_table
JOURNAL = JournalRow._meta.db_table
JOURNAL_CURSOR = JournalCursorRow._meta.db_table
JOURNAL_SEQUENCE = f"{JOURNAL}_id_seq"
LEASE = LeaseRow._meta.db_table
OBJECT_VERSION = ObjectVersionRow._meta.db_table
PACK = PackRow._meta.db_table
PACK_GARBAGE = PackGarbageRow._meta.db_table
PACK_STATE = PackStateRow._meta.db_table
PERSONALDB_ENTRY = PersonalDbEntryRow._meta.db_table
PERSONALDB_GROUP = PersonalDbGroupRow._meta.db_table
PERSONALDB_KEY = PersonalDbKeyRow._meta.db_table
REPLICA_RECEIPT = ReplicaReceiptRow._meta.db_table
PUT_TOKEN = PutTokenRow._meta.db_table
RENAME_TOKEN = RenameTokenRow._meta.db_table
RETIRED_BLOBS = RetiredBlobsRow._meta.db_table
RETURNED_VERSION = ReturnedVersionRow._meta.db_table
STAGED_VERSION = StagedVersionRow._meta.db_table
STANDBY_CHANGE = StandbyChangeRow._meta.db_table
STANDBY_CONTACT = StandbyContactRow._meta.db_table
STANDBY_PAIR = StandbyPairRow._meta.db_table
STATISTICS = StatisticsRow._meta.db_table
TASK = TaskRow._meta.db_table
TEXT_INDEX = TextIndexRow._meta.db_table
TIER = TierRow._meta.db_table
TIER_COPY = TierCopyRow._meta.db_table
TRACED = TracedRow._meta.db_table
TRACE_WATCHER = TraceWatcherRow._meta.db_table
UPLOAD = UploadRow._meta.db_table
UPLOAD_PART = UploadPartRow._meta.db_table
USAGE_BATCH = UsageBatchRow._meta.db_table
USAGE_DAY = UsageDayRow._meta.db_table
USAGE_LEDGER = UsageLedgerRow._meta.db_table
USAGE_WRITER = UsageWriterRow._meta.db_table
USER_LEASE = UserLeaseRow._meta.db_table
VECTOR_ITEM = VectorItemRow._meta.db_table
VECTOR_BUCKET = VectorBucketRow._meta.db_table
VECTOR_INDEX = VectorIndexRow._meta.db_table
VERSION_PART = VersionPartRow._meta.db_table

INDEXED_BY_ID = "(version_id <> '' OR NOT is_current)"
"""The predicate of the partial version id index on object_version, for queries that look up one version.

With only `NOT is_current`, the planner may choose the other index and read every noncurrent version of the key.
"""
