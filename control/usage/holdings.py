"""Tells what buckets and tenants store in all regions, as of each region's last report.

A report follows a change within about 15 seconds. As for quotas, unfinished uploads count, and standbys do not.
"""

# ruff: noqa: S608 - the statements are built from constants

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from django.db import connection

from dataplane.contracts.usage import NO_BUCKET

_HELD: Final = f"""
    SELECT u.{{subject}}, sum(u.versions)::bigint, sum(u.bytes)::bigint
    FROM control_usageledger l
        JOIN control_region r ON r.name = l.region
        JOIN control_dailyusage u ON u.day = (l.reported_at AT TIME ZONE 'UTC')::date AND u.ledger_id = l.id
        LEFT JOIN control_bucket b ON b.id = u.bucket_id
    WHERE l.ended_at IS NULL AND l.region <> %s AND (b.region_id = r.id OR u.bucket_id = {NO_BUCKET})
        AND u.{{subject}} = ANY (string_to_array(%s, ',')::bigint[])
    GROUP BY 1
    """


class Holding(NamedTuple):
    versions: int = 0
    """The number of versions, including delete markers."""
    bytes: int = 0


def of_buckets(bucket_ids: Iterable[int]) -> dict[int, Holding]:
    """Return what each of the buckets holds, by ID."""
    return _held("bucket_id", bucket_ids, "")


def of_tenants(tenant_ids: Iterable[int], *, except_region: str = "") -> dict[int, Holding]:
    """Return what each of the tenants holds in its buckets and vector buckets, by ID."""
    return _held("tenant_id", tenant_ids, except_region)


def _held(subject: str, ids: Iterable[int], except_region: str) -> dict[int, Holding]:
    found = dict.fromkeys(ids, Holding())
    with connection.cursor() as cursor:
        cursor.execute(_HELD.format(subject=subject), [except_region, ",".join(map(str, found))])
        return found | {number: Holding(*sums) for number, *sums in cursor.fetchall()}
