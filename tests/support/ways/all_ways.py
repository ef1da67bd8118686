"""Lists every access path ("way") to an object, and the operations and jobs that are not access paths."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from dataplane.access.exemptions import ExemptWork
from tests.support.ways.background import BACKGROUND_WAYS
from tests.support.ways.native import NATIVE_WAYS
from tests.support.ways.s3 import S3_WAYS
from tests.support.ways.tables import TABLE_WAYS

WAYS: Final = (*BACKGROUND_WAYS, *S3_WAYS, *NATIVE_WAYS, *TABLE_WAYS)

EXEMPT_JOBS: Final[Mapping[str, ExemptWork]] = {
    "lease abandoned-uploads": ExemptWork.ABANDONED_UPLOADS,
    "lease notifications": ExemptWork.NOTIFICATIONS,
    "lease minio-notifications": ExemptWork.NOTIFICATIONS,
    "task PublishEvents": ExemptWork.NOTIFICATIONS,
    "task NotifyWebhook": ExemptWork.NOTIFICATIONS,
    "lease text-indexes": ExemptWork.INDEXING,
    "lease text-indexes-2": ExemptWork.INDEXING,
    "lease vectors": ExemptWork.INDEXING,
    "task EmbedDocuments": ExemptWork.INDEXING,
    "lease standbys": ExemptWork.STANDBY,
    "lease tenant-purges": ExemptWork.PURGE,
    "task BackUpBlobs": ExemptWork.BACKUP,
    "lease backup": ExemptWork.BACKUP,
    "lease metadata-snapshot": ExemptWork.BACKUP,
    "lease restore": ExemptWork.RESTORE,
    "lease restore/N": ExemptWork.RESTORE,
}
"""Jobs that reach objects without a principal, with their rows in the table of exemptions."""

NO_WAYS: Final[Mapping[str, tuple[str, ...]]] = {
    "They concern a credential, a bucket or its configuration.": (
        "ListBuckets",
        "HeadBucket",
        "AuthService.GetAccessToken",
        *(f"BucketService.{name}" for name in ("CreateBucket", "GetBucket", "ListBuckets", "DeleteBucket")),
        *(f"SearchService.{name}" for name in ("CreateIndex", "GetIndex", "ListIndexes", "DeleteIndex")),
    ),
    "It authorizes each bucket as ListenNotification, and has a test of its own with Deny.": ("ListenAllBuckets",),
    "Leases are rows beside the objects, and show nothing of them.": tuple(
        f"LeaseService.{name}" for name in ("AcquireLease", "RenewLease", "ReleaseLease", "ListLeases")
    ),
    "It stores the id of the deployment, and no job holds it.": ("lease deployment",),
    "It stores a time that the database has reached, and no job holds it.": ("lease removals",),
    "It clears a status and queues the key, whose replication is a way of its own.": ("lease inherited-status",),
    "It replaces wrapped keys, and neither shows nor changes an object.": ("lease server-key-rewrap",),
    "It encrypts rows of PersonalDB and vectors, and reads no object.": ("lease content-encryption",),
    "They work on shards, and neither show nor change an object.": (
        "task DeleteObject",
        "task RepairBlob",
        "task RebalanceBlobs",
        "task PlaceBlob",
        "task ReportMove",
        "task DeleteTierCopy",
        "lease storage-classes",
        "lease tier-scrub",
        "lease compaction/N",
        "lease recheck-lost-versions",
        *(
            f"lease {name}"
            for name in ("scrub/N", "orphans/N", "losses", "moves", "rebalance", "packing/N", "compaction")
        ),
    ),
    "They count, or remove records that no request can reach any more.": (
        "task DeleteBucket",
        *(f"lease {name}" for name in ("journal", "usage", "class-usage", "forget-uploads", "server-key")),
        *(f"lease {name}" for name in ("held-shards", "repair-rate", "healing-tally", "client-load", "clock-offsets")),
        *(f"lease {name}" for name in ("lost-versions", "location", "paused-copy", "skipped-settings")),
        "lease lifecycle-counts",
        "lease paused-regions",
    ),
}
"""By reason, the operations and jobs that reach no object."""
