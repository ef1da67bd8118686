"""Value types for the storage quotas and rate limits that an administrator sets for a tenant.

They are part of the cached bucket and principal, so checking them needs no query. A bucket also carries its tenant's
rates, for anonymous requests. None means unlimited, unless a field states otherwise.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from dataplane.errors import InvalidArgument

MAX_BURST_SECONDS: Final = 60
"""The maximum burst, in seconds of the rate. The state of a tenant that is idle for this long is discarded."""


@dataclass(frozen=True, slots=True)
class Quota:
    """The storage quota of one bucket, or of all of a tenant's buckets."""

    bytes: int | None = None
    objects: int | None = None
    """The maximum number of versions, including delete markers."""


UNLIMITED = Quota()


@dataclass(frozen=True, slots=True)
class Quotas:
    """The bucket quota and the tenant quota, both of which a write must respect."""

    bucket: Quota = UNLIMITED
    tenant: Quota = UNLIMITED


@dataclass(frozen=True, slots=True)
class RateLimits:
    """The rate limits of a tenant on one node. Each worker enforces its share."""

    requests_per_second: int | None = None
    request_burst: int | None = None
    """The number of requests allowed at once after an idle period. None means one second's worth."""
    parallel_requests: int | None = None
    upload_bytes_per_second: int | None = None
    download_bytes_per_second: int | None = None


@dataclass(frozen=True, slots=True)
class QuotaUsage:
    """The current usage that counts against quotas, including delete markers and the parts of open uploads."""

    objects: int
    bytes: int


def region_refusal(region: str, tenant: str, allowed: Iterable[str]) -> InvalidArgument:
    """Return the error for new data of a tenant that is confined to other regions."""
    reason = f"the tenant {tenant!r} may keep data only in {', '.join(allowed) or 'no region'}, not in {region}."
    return InvalidArgument("region", region, reason)


@dataclass(frozen=True, slots=True)
class TenantShare:
    """The limits and usage with which a region enforces a tenant's quota."""

    bucket_ids: Sequence[int]
    """The tenant's buckets in this region."""
    elsewhere: QuotaUsage = QuotaUsage(0, 0)
    """The usage that the other regions have last reported."""
