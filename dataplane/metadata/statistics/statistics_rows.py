"""Writes statistics and downsamples them as they age.

Requests are counted per minute. Those rows are merged into ten-minute rows after an hour, into four-hour rows after a
day, and into daily rows after a month. A subject has at most about 780 rows, and only for intervals with activity.
The rows of clients are deleted after a day.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import Final, NamedTuple, Protocol

from dataplane.metadata.database.arrays import Int8Array, TextArray, TimeArray
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import BUCKET_USAGE, JOURNAL_CURSOR, STATISTICS, statement
from dataplane.metadata.tasks.lease_guard import Lease, write_under_lease
from dataplane.telemetry.traffic import CLIENT_PREFIX, REGION, RequestTotals, bucket_subject, tenant_subject

REQUEST_MINUTES: Final = 1
MINUTES: Final = 10
HOURS_MINUTES: Final = 240
DAY_MINUTES: Final = 1440

_EPOCH: Final = datetime(2000, 1, 1, tzinfo=UTC)
EPOCH: Final = f"timestamptz '{_EPOCH}'"
"""The origin of all intervals, as SQL. Each row starts at a multiple of its length from this time."""


def interval_start(moment: datetime, minutes: int) -> datetime:
    """Return the start of the interval of length `minutes` that contains `moment`."""
    return moment - (moment - _EPOCH) % timedelta(minutes=minutes)


class _DownsampleStep(NamedTuple):
    """A downsampling step.

    Rows of `minutes` older than `after` are merged into rows of `into_minutes`, or deleted if that is 0.
    """

    minutes: int
    into_minutes: int
    after: timedelta

    def cutoff(self, now: datetime) -> datetime:
        """Return the cutoff time for this step, aligned so that only complete intervals are merged."""
        return interval_start(now - self.after, self.into_minutes or self.minutes)


DOWNSAMPLE_STEPS: Final = (
    _DownsampleStep(REQUEST_MINUTES, MINUTES, timedelta(minutes=61)),
    _DownsampleStep(MINUTES, HOURS_MINUTES, timedelta(hours=25)),
    _DownsampleStep(HOURS_MINUTES, DAY_MINUTES, timedelta(days=32)),
    _DownsampleStep(DAY_MINUTES, 0, timedelta(days=367)),
)
"""The downsampling steps. Their ages slightly exceed the hour, day, month and year that the charts show."""

DOWNSAMPLE_BATCH_SIZE: Final = 20_000
"""The number of rows downsampled per transaction, which takes a few hundred milliseconds."""

_SUM_LATENCIES = """(
    SELECT array_agg(coalesce(mine, 0) + coalesce(new, 0) ORDER BY place)
    FROM unnest(s.latencies, excluded.latencies) WITH ORDINALITY AS class (mine, new, place)
)"""

_ADD_UP = f"""
    ON CONFLICT (subject, starts, minutes) DO UPDATE SET
        requests = s.requests + excluded.requests,
        client_errors = s.client_errors + excluded.client_errors,
        server_errors = s.server_errors + excluded.server_errors,
        received_bytes = s.received_bytes + excluded.received_bytes,
        sent_bytes = s.sent_bytes + excluded.sent_bytes,
        stored_bytes = coalesce(excluded.stored_bytes, s.stored_bytes),
        stored_versions = coalesce(excluded.stored_versions, s.stored_versions),
        used_bytes = coalesce(excluded.used_bytes, s.used_bytes),
        capacity_bytes = coalesce(excluded.capacity_bytes, s.capacity_bytes),
        latencies = {_SUM_LATENCIES}
    """

# All multi-row writers use key order, which prevents deadlocks.
ADD = statement(
    f"""
    INSERT INTO {STATISTICS} AS s
        (subject, starts, minutes, requests, client_errors, server_errors, received_bytes, sent_bytes, latencies)
    SELECT subject, date_bin(interval '{REQUEST_MINUTES} minutes', moment, {EPOCH}), {REQUEST_MINUTES},
        requests, client_errors, server_errors, received_bytes, sent_bytes, latencies::real[]
    FROM unnest(%(subject)s::text[], %(moment)s::timestamptz[], %(requests)s::bigint[], %(client_errors)s::bigint[],
        %(server_errors)s::bigint[], %(received_bytes)s::bigint[], %(sent_bytes)s::bigint[], %(latencies)s::text[])
        AS given (subject, moment, requests, client_errors, server_errors, received_bytes, sent_bytes, latencies)
    ORDER BY 1, 2
    {_ADD_UP}
    """
)

CHANGED = statement(f"SELECT 1 FROM {JOURNAL_CURSOR} WHERE name = 'usage' AND updated >= %(since)s::timestamptz")

# This measures the buckets that changed since `since` or the region's last measurement, whichever is later.
# A total is also written if it differs from the last one, because a bucket may have been deleted or moved.
MEASURE_STORED = statement(
    f"""
    WITH last AS (
        SELECT greatest(max(starts), %(since)s::timestamptz) AS starts FROM {STATISTICS}
        WHERE subject = '{REGION}' AND stored_bytes IS NOT NULL
    ), held AS (
        SELECT u.bucket_id, given.tenant_id, u.bytes, u.versions, u.updated >= last.starts AS is_new
        FROM unnest(%(bucket_ids)s::bigint[], %(tenant_ids)s::bigint[]) AS given (bucket_id, tenant_id)
        JOIN {BUCKET_USAGE} u ON u.bucket_id = given.bucket_id
        CROSS JOIN last
    ), totals (subject, bytes, versions, is_new) AS (
        SELECT '{tenant_subject(0)[:-1]}' || tenant_id, coalesce(sum(bytes), 0)::bigint,
            coalesce(sum(versions), 0)::bigint, bool_or(is_new)
        FROM held FULL JOIN unnest(%(all_tenant_ids)s::bigint[]) AS tenant (tenant_id) USING (tenant_id)
        GROUP BY tenant_id
        UNION ALL
        SELECT '{REGION}', coalesce(sum(bytes), 0)::bigint, coalesce(sum(versions), 0)::bigint, bool_or(is_new)
        FROM held
    ), measured (subject, bytes, versions) AS (
        SELECT '{bucket_subject(0)[:-1]}' || bucket_id, bytes, versions FROM held WHERE is_new
        UNION ALL
        SELECT subject, bytes, versions FROM totals WHERE is_new OR (bytes, versions) <> (
            SELECT stored_bytes, stored_versions FROM {STATISTICS}
            WHERE subject = totals.subject AND stored_bytes IS NOT NULL ORDER BY starts DESC LIMIT 1
        )
    )
    INSERT INTO {STATISTICS} AS s (subject, starts, minutes, stored_bytes, stored_versions)
    SELECT subject, date_bin(interval '{MINUTES} minutes', now(), {EPOCH}), {MINUTES}, bytes, versions
    FROM measured ORDER BY subject
    ON CONFLICT (subject, starts, minutes) DO UPDATE SET
        stored_bytes = excluded.stored_bytes, stored_versions = excluded.stored_versions
    """
)

MEASURE_DRIVES = statement(
    f"""
    INSERT INTO {STATISTICS} AS s (subject, starts, minutes, used_bytes, capacity_bytes)
    SELECT subject, date_bin(interval '{MINUTES} minutes', now(), {EPOCH}), {MINUTES}, used, capacity
    FROM unnest(%(subject)s::text[], %(used)s::bigint[], %(capacity)s::bigint[]) AS given (subject, used, capacity)
    ORDER BY subject
    ON CONFLICT (subject, starts, minutes) DO UPDATE SET
        used_bytes = excluded.used_bytes, capacity_bytes = excluded.capacity_bytes
    """
)

_OLDEST = f"""
    DELETE FROM {STATISTICS} WHERE (subject, starts, minutes) IN (
        SELECT subject, starts, minutes FROM {STATISTICS}
        WHERE minutes = %(minutes)s::smallint AND starts < %(before)s::timestamptz
        ORDER BY starts LIMIT {DOWNSAMPLE_BATCH_SIZE}
    )
    """

DELETE = statement(_OLDEST)

MERGE = statement(
    f"""
    WITH old AS (
        {_OLDEST} RETURNING *, date_bin(make_interval(mins => %(into_minutes)s::int), starts, {EPOCH}) AS start
    ), sums AS (
        SELECT subject, start, sum(requests)::bigint AS requests, sum(client_errors)::bigint AS client_errors,
            sum(server_errors)::bigint AS server_errors, sum(received_bytes)::bigint AS received_bytes,
            sum(sent_bytes)::bigint AS sent_bytes,
            (array_agg(stored_bytes ORDER BY starts DESC) FILTER (WHERE stored_bytes IS NOT NULL))[1] AS stored_bytes,
            (array_agg(stored_versions ORDER BY starts DESC) FILTER (WHERE stored_versions IS NOT NULL))[1]
                AS stored_versions,
            (array_agg(used_bytes ORDER BY starts DESC) FILTER (WHERE used_bytes IS NOT NULL))[1] AS used_bytes,
            (array_agg(capacity_bytes ORDER BY starts DESC) FILTER (WHERE capacity_bytes IS NOT NULL))[1]
                AS capacity_bytes
        FROM old WHERE minutes = {REQUEST_MINUTES} OR NOT starts_with(subject, '{CLIENT_PREFIX}')
        GROUP BY subject, start
    ), classes AS (
        SELECT subject, start, array_agg(count ORDER BY place) AS latencies FROM (
            SELECT subject, start, place, sum(part::float8)::real AS count
            FROM old, unnest(old.latencies) WITH ORDINALITY AS class (part, place)
            GROUP BY subject, start, place
        ) AS class GROUP BY subject, start
    )
    INSERT INTO {STATISTICS} AS s (subject, starts, minutes, requests, client_errors, server_errors, received_bytes,
        sent_bytes, stored_bytes, stored_versions, used_bytes, capacity_bytes, latencies)
    SELECT subject, start, %(into_minutes)s::smallint, requests, client_errors, server_errors, received_bytes,
        sent_bytes, stored_bytes, stored_versions, used_bytes, capacity_bytes, latencies
    FROM sums LEFT JOIN classes USING (subject, start) ORDER BY subject, start
    {_ADD_UP}
    """
)

IS_OLD = statement(
    f"SELECT 1 FROM {STATISTICS} WHERE minutes = %(minutes)s::smallint AND starts < %(before)s::timestamptz LIMIT 1"
)


class DriveSpace(Protocol):
    @property
    def subject(self) -> str: ...

    @property
    def used_bytes(self) -> int: ...

    @property
    def capacity_bytes(self) -> int: ...


class StatisticsRows:
    def __init__(self, pool: MetadataPool) -> None:
        self.pool = pool

    async def add(self, sums: Mapping[tuple[datetime, str], RequestTotals]) -> None:
        """Add request tallies, keyed by the time at which they were counted and by subject."""
        subjects, tallies = list(sums), list(sums.values())
        await self.pool.execute(
            ADD,
            {
                "subject": TextArray([subject for _, subject in subjects]),
                "moment": TimeArray([moment for moment, _ in subjects]),
                "requests": Int8Array([tally.requests for tally in tallies]),
                "client_errors": Int8Array([tally.client_errors for tally in tallies]),
                "server_errors": Int8Array([tally.server_errors for tally in tallies]),
                "received_bytes": Int8Array([tally.received_bytes for tally in tallies]),
                "sent_bytes": Int8Array([tally.sent_bytes for tally in tallies]),
                "latencies": TextArray([_array(tally.latencies) for tally in tallies]),
            },
        )

    async def has_changed(self, since: datetime) -> bool:
        """Return whether bucket usage has been updated since `since`."""
        return bool(await self.pool.read(CHANGED, {"since": since}))

    async def measure_stored(
        self, tenants: Mapping[int, int], since: datetime, all_tenant_ids: Sequence[int] = ()
    ) -> None:
        """Record the usage of the buckets that changed after `since`, of their tenants and of the region.

        `tenants` maps the id of every bucket in the region to its tenant's id. `all_tenant_ids` also has the tenants
        without any.
        """
        arrays = {"bucket_ids": Int8Array(list(tenants)), "tenant_ids": Int8Array(list(tenants.values()))}
        await self.pool.execute(MEASURE_STORED, {**arrays, "all_tenant_ids": Int8Array(all_tenant_ids), "since": since})

    async def measure_drives(self, spaces: Sequence[DriveSpace]) -> None:
        await self.pool.execute(
            MEASURE_DRIVES,
            {
                "subject": TextArray([space.subject for space in spaces]),
                "used": Int8Array([space.used_bytes for space in spaces]),
                "capacity": Int8Array([space.capacity_bytes for space in spaces]),
            },
        )

    async def needs_downsampling(self, now: datetime) -> bool:
        """Return whether `downsample` has any work to do."""
        for step in DOWNSAMPLE_STEPS:
            if await self.pool.read(IS_OLD, {"minutes": step.minutes, "before": step.cutoff(now)}):
                return True
        return False

    async def downsample(self, lease: Lease, now: datetime) -> None:
        """Merge old rows into longer intervals and delete the oldest. Raises `LeaseLostError`."""
        for step in DOWNSAMPLE_STEPS:
            parameters = {"minutes": step.minutes, "before": step.cutoff(now)}
            while await self.pool.read(IS_OLD, parameters):

                async def merge(
                    connection: Connection, step: _DownsampleStep = step, given: dict[str, object] = parameters
                ) -> None:
                    if step.into_minutes:
                        await connection.execute(MERGE, {**given, "into_minutes": step.into_minutes})
                    else:
                        await connection.execute(DELETE, given)

                await write_under_lease(self.pool, lease, merge, what="old statistics")


def _array(latencies: Sequence[int]) -> str:
    """Format latency counts as a PostgreSQL array literal without trailing zeros."""
    length = next((place for place in range(len(latencies), 0, -1) if latencies[place - 1]), 0)
    return f"{{{','.join(map(str, latencies[:length]))}}}"
