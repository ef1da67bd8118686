"""The Python client of Anvil: objects, buckets and watches over gRPC.

    from anvil.client import Client

    with Client() as anvil:                       # endpoint and keys from the environment, as credentials.env sets them
        photos = anvil.bucket("photos")
        photos.put("a.txt", b"hello")
        print(photos.get("a.txt").read())

`AsyncClient` has the same methods, to be awaited.
"""

from __future__ import annotations

from anvil.client.async_client import AsyncBucket, AsyncClient, AsyncObjectReader, AsyncWatch
from anvil.client.blocking_client import Bucket, Client, ObjectReader, Watch
from anvil.client.errors import (
    Aborted,
    AlreadyExists,
    AnvilError,
    ConfirmationNeeded,
    DataLoss,
    DeclarationNeeded,
    InvalidArgument,
    LeaseHeld,
    LeaseLost,
    LimitExceeded,
    NotFound,
    OutOfRange,
    PermissionDenied,
    PreconditionFailed,
    StreamSealed,
    TimedOut,
    Unauthenticated,
    Unavailable,
    Unsupported,
    WatchExpired,
)
from anvil.client.personaldb import PersonalDB, Repaired, Synced
from anvil.client.search_hits import AsyncHits, Hits
from anvil.client.searching import AsyncIndexes, Indexes
from anvil.client.values import (
    AccessToken,
    BucketInfo,
    Change,
    Deleted,
    Fetched,
    Folder,
    Hit,
    IndexInfo,
    Lease,
    ObjectInfo,
    Record,
    Written,
)

__all__ = [
    "Aborted",
    "AccessToken",
    "AlreadyExists",
    "AnvilError",
    "AsyncBucket",
    "AsyncClient",
    "AsyncHits",
    "AsyncIndexes",
    "AsyncObjectReader",
    "AsyncWatch",
    "Bucket",
    "BucketInfo",
    "Change",
    "Client",
    "ConfirmationNeeded",
    "DataLoss",
    "DeclarationNeeded",
    "Deleted",
    "Fetched",
    "Folder",
    "Hit",
    "Hits",
    "IndexInfo",
    "Indexes",
    "InvalidArgument",
    "Lease",
    "LeaseHeld",
    "LeaseLost",
    "LimitExceeded",
    "NotFound",
    "ObjectInfo",
    "ObjectReader",
    "OutOfRange",
    "PermissionDenied",
    "PersonalDB",
    "PreconditionFailed",
    "Record",
    "Repaired",
    "StreamSealed",
    "Synced",
    "TimedOut",
    "Unauthenticated",
    "Unavailable",
    "Unsupported",
    "Watch",
    "WatchExpired",
    "Written",
]
