"""The quantities that a usage report counts, and the classes into which it sorts requests."""

from __future__ import annotations

import enum
from functools import lru_cache
from typing import Final, NamedTuple


class RequestClass(enum.IntEnum):
    READ = 0
    WRITE = 1
    LIST = 2
    DELETE = 3
    OTHER = 4
    """Calls of IAM, STS and MinIO's admin API, and requests that name no operation."""
    FAILED = 5
    """Requests that were denied or could not be served, and all of strangers that did not succeed."""


REQUEST_COUNTERS: Final = tuple(f"{each.name.lower()}_requests" for each in RequestClass)
COUNTERS: Final = (*REQUEST_COUNTERS, "received_bytes", "sent_bytes")
"""The names of the counters in the databases and in reports. The value of a `RequestClass` is its index."""
RECEIVED: Final = COUNTERS.index("received_bytes")
SENT: Final = COUNTERS.index("sent_bytes")

NO_BUCKET: Final = 0
"""The bucket ID under which a tenant's vectors, and its requests without a bucket, are recorded."""
VECTORS: Final = "vectors"
"""The storage class of vectors. The names of real classes are in capitals."""

_VERBS: Final = {
    RequestClass.READ: ("Get", "Head", "Read", "Load", "Select", "Query", "Check", "Expand", "Listen", "Watch"),
    RequestClass.LIST: ("List", "Search", "Lookup"),
    RequestClass.DELETE: ("Delete", "Abort", "Drop", "Release", "Untag"),
    RequestClass.WRITE: (
        "Put", "Post", "Create", "Copy", "Upload", "Complete", "Rename", "Restore", "Tag", "Append", "Seal", "Submit",
        "Write", "Acquire", "Renew", "Commit", "Register", "Update",
    ),
}  # fmt: skip


class Payer(NamedTuple):
    """The tenant and bucket that usage is recorded for. The names are stored, so that it outlives both."""

    tenant_id: int
    bucket_id: int
    tenant: str
    bucket: str


UsageCounts = dict[Payer, list[int]]
"""The values of `COUNTERS` for each payer."""


@lru_cache(1024)
def request_class(operation: str) -> RequestClass:
    """Return the class of an operation of any interface, by the verb in its name."""
    name = operation.rpartition("/")[2].removeprefix("Iceberg")
    if name.endswith("Exists"):
        return RequestClass.READ
    return next((found for found, verbs in _VERBS.items() if name.startswith(verbs)), RequestClass.OTHER)
