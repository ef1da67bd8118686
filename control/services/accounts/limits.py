"""Validates the quotas and rate limits of buckets and tenants, and converts them for the data plane."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from control.models import Bucket, Tenant
from control.sizes import format_exact_size
from dataplane.contracts.tenant_limits import MAX_BURST_SECONDS, Quota, Quotas, RateLimits
from dataplane.errors import InvalidArgument

QUOTA_FIELDS: Final = ("quota_bytes", "quota_objects")
RATE_FIELDS: Final = (
    "requests_per_second",
    "request_burst",
    "parallel_requests",
    "upload_bytes_per_second",
    "download_bytes_per_second",
)

LimitChanges = Mapping[str, int | None]
"""New limits by field name. None removes a limit, and omitted fields are left unchanged."""

_MAX_VALUE: Final = 1 << 60
_MIN_BYTES_PER_SECOND: Final = 1 << 20
"""The lowest allowed bandwidth limit. Below it, clients would time out between the chunks of a large object."""

_MINIMUMS: Final = {
    "quota_bytes": 0,
    "quota_objects": 0,
    "requests_per_second": 1,
    "request_burst": 1,
    "parallel_requests": 1,
    "upload_bytes_per_second": _MIN_BYTES_PER_SECOND,
    "download_bytes_per_second": _MIN_BYTES_PER_SECOND,
}


def check(changes: LimitChanges) -> None:
    """Raise `InvalidArgument` if a limit is out of range."""
    for field, value in changes.items():
        minimum = _MINIMUMS[field]
        if value is not None and not minimum <= value <= _MAX_VALUE:
            format_value = format_exact_size if "bytes" in field else str
            raise InvalidArgument(
                field.replace("_", " "),
                value,
                f"{format_value(minimum)} to {format_value(_MAX_VALUE)} are allowed, or none.",
            )


def check_burst(tenant: Tenant) -> None:
    """Raise `InvalidArgument` if the tenant's burst size has no request rate or is too large for it."""
    rate, burst = tenant.requests_per_second, tenant.request_burst
    if burst is None:
        return
    if rate is None:
        raise InvalidArgument("request burst", burst, "it needs requests per second beside it.")
    if burst > rate * MAX_BURST_SECONDS:
        raise InvalidArgument("request burst", burst, f"at most the requests of {MAX_BURST_SECONDS} s are allowed.")


def quotas_of(bucket: Bucket) -> Quotas | None:
    """Return the quotas of a bucket and its tenant, or None if there are none. `bucket.tenant` should be loaded."""
    tenant = bucket.tenant
    quotas = Quotas(Quota(bucket.quota_bytes, bucket.quota_objects), Quota(tenant.quota_bytes, tenant.quota_objects))
    return None if quotas == _NO_QUOTAS else quotas


def rates_of(tenant: Tenant) -> RateLimits | None:
    rates = RateLimits(*(getattr(tenant, field) for field in RATE_FIELDS))
    return None if rates == _NO_RATES else rates


_NO_QUOTAS: Final = Quotas()
_NO_RATES: Final = RateLimits()
