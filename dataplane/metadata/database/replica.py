"""Routes listings, searches and reports to a database replica if it is up to date.

The replica must have every write that was acknowledged before the read began. Otherwise the primary serves the read, so
results are never stale.
"""

from __future__ import annotations

import asyncio
import logging
from time import monotonic, sleep
from typing import Any, Final, Protocol

import psycopg
from django.db import DatabaseError, connections
from django.db.models import QuerySet
from prometheus_client import Histogram
from psycopg.rows import TupleRow

from anvil.s3.backoff import Backoff
from dataplane.errors import DomainError
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.primary_monitor import WAL_REFUSALS
from dataplane.metadata.database.tables import statement
from dataplane.metadata.database.timeout_connection import TimeoutConnection
from dataplane.telemetry import metrics

logger = logging.getLogger("dataplane.metadata.database.replica")

WAIT_SECONDS: Final = 0.5
"""The maximum time to wait for a pooled connection to the replica."""
CONNECT_SECONDS: Final = 2
"""The connect timeout of a report's connection. This is the minimum that libpq accepts."""
CATCH_UP_DELAYS: Final = (0.0, 0.001, 0.002, 0.004, 0.008, 0.016)
"""The delay in seconds before each check of whether the replica has caught up."""
MIN_BACKOFF_SECONDS: Final = 1.0
_BACKOFF: Final = Backoff(first_seconds=MIN_BACKOFF_SECONDS, factor=2.0, max_seconds=30.0)

_PRIMARY_POSITION = statement(
    """
    SELECT lsn::text, left(pg_walfile_name(lsn), 8), (SELECT system_identifier::text FROM pg_control_system())
    FROM pg_current_wal_insert_lsn() AS lsn
    """
)
"""The query for the primary's WAL insert position, timeline and system identifier.

The position covers everything visible, including asynchronous commits such as text index documents. A failover starts a
new timeline, and positions on different timelines are not comparable.
"""
_POSITION_FIELDS: Final = ("position", "timeline", "system")
_BEHIND: Final = "it is behind"
_CHECK_REPLICA = statement(
    """
    SELECT CASE
        WHEN (SELECT system_identifier::text FROM pg_control_system()) <> %(system)s::text
            THEN 'it is of another server'
        WHEN NOT pg_is_in_recovery() THEN 'it is no replica'
        WHEN (SELECT upper(lpad(to_hex(timeline_id), 8, '0')) FROM pg_control_checkpoint()) <> %(timeline)s::text
            THEN 'it has not followed a failover yet'
        WHEN pg_last_wal_replay_lsn() >= %(position)s::text::pg_lsn THEN ''
        ELSE 'it is behind'
    END
    """
)


class DatabaseReader(Protocol):
    async def read(
        self, query: bytes, parameters: dict[str, Any], *, timed_as: Histogram = metrics.DATABASE_OTHER
    ) -> list[TupleRow]:
        """Run a read-only statement and return all rows."""
        ...


class _ReplicaHealth:
    """Tracks the health of a replica. An unusable one is skipped with exponential backoff, starting at one second."""

    def __init__(self) -> None:
        self._rests_until = 0.0
        self._backoff_seconds = MIN_BACKOFF_SECONDS
        self._failure = ""

    def _record_success(self) -> None:
        metrics.REPLICA_READS_BY_REPLICA.inc()
        self._backoff_seconds = MIN_BACKOFF_SECONDS
        if self._failure:
            self._failure = ""
            logger.info("The replica is used again")

    def _back_off(self, failure: str) -> None:
        if monotonic() < self._rests_until:
            return  # A concurrent read has already started the backoff.
        self._rests_until = monotonic() + self._backoff_seconds
        self._backoff_seconds = _BACKOFF.next_seconds(self._backoff_seconds)
        if failure != self._failure:
            self._failure = failure
            logger.warning("The replica is not used for now: the primary answers", extra={"reason": failure})


class ReplicaReader(_ReplicaHealth):
    """Runs a worker's asynchronous reads on the replica, and falls back to the primary."""

    def __init__(self, primary: MetadataPool, dsn: str, *, size: int, prepare: bool) -> None:
        super().__init__()
        self._primary = primary
        self._replica = MetadataPool(dsn, size=size, prepare=prepare, wait_seconds=WAIT_SECONDS, is_measured=False)

    async def open(self) -> None:
        await self._replica.open(is_needed=False)

    async def close(self) -> None:
        await self._replica.close()

    async def read(
        self, query: bytes, parameters: dict[str, Any], *, timed_as: Histogram = metrics.DATABASE_OTHER
    ) -> list[TupleRow]:
        if monotonic() >= self._rests_until:
            written = None
            try:
                [written] = await self._primary.read(_PRIMARY_POSITION, {})
                result = await self._query_replica(written, query, parameters, timed_as)
                if not isinstance(result, str):
                    self._record_success()
                    return result
                failure = result
            except (DomainError, psycopg.Error) as error:
                if written is None and not isinstance(error.__cause__ or error, WAL_REFUSALS):
                    raise
                if isinstance(error.__cause__, psycopg.errors.QueryCanceled):
                    raise  # The query timed out, and would on the primary too.
                failure = str(error)
            self._back_off(failure)
        metrics.REPLICA_READS_BY_PRIMARY.inc()
        return await self._primary.read(query, parameters, timed_as=timed_as)

    async def _query_replica(
        self, written: TupleRow, query: bytes, parameters: dict[str, Any], timed_as: Histogram
    ) -> list[TupleRow] | str:
        """Run the query once the replica has replayed up to `written`, the primary's WAL position.

        Return the rows, or the reason why the replica cannot serve the read. The position is checked for every read,
        because another connection may reach a different replica, or one that a crash has set back.
        """
        position = dict(zip(_POSITION_FIELDS, written, strict=True))
        for seconds in CATCH_UP_DELAYS:
            if seconds:
                await asyncio.sleep(seconds)
            result = await self._replica.read_with_precheck(
                _CHECK_REPLICA, position, query, parameters, timed_as=timed_as
            )
            if result != _BEHIND:
                break
        return result


class ReplicaReports(_ReplicaHealth):
    """Runs Django queries on the replica, from any thread. Reports are rare, so each opens its own connection."""

    def __init__(self, dsn: str) -> None:
        super().__init__()
        self._dsn = dsn

    def rows(self, query: QuerySet[Any, Any]) -> list[TupleRow]:
        """Return the rows of a `values_list` query whose columns need no conversion. Raises `django.db.Error`."""
        if monotonic() >= self._rests_until:
            try:
                with connections[query.db].cursor() as primary:
                    primary.execute(_PRIMARY_POSITION.decode())
                    position = dict(zip(_POSITION_FIELDS, primary.fetchone(), strict=True))
                result = self._query_replica(position, query)
            except DatabaseError as error:
                if not isinstance(error.__cause__, WAL_REFUSALS):
                    raise
                result = str(error)
            except psycopg.Error as error:
                result = str(error)
            if not isinstance(result, str):
                self._record_success()
                return result
            self._back_off(result)
        metrics.REPLICA_READS_BY_PRIMARY.inc()
        return list(query)

    def _query_replica(self, about: dict[str, Any], query: QuerySet[Any, Any]) -> list[TupleRow] | str:
        """Return the rows, or the reason why the replica cannot serve the query.

        The check and the query share a transaction, so that a pooler uses the same session for both.
        """
        text, parameters = query.query.sql_with_params()
        with TimeoutConnection.connect(self._dsn, connect_timeout=CONNECT_SECONDS, prepare_threshold=None) as replica:
            replica.isolation_level = psycopg.IsolationLevel.READ_COMMITTED
            replica.execute("SET LOCAL TimeZone = 'UTC'")
            for seconds in CATCH_UP_DELAYS:
                sleep(seconds)
                [(refusal,)] = replica.execute(_CHECK_REPLICA, about).fetchall()
                if refusal != _BEHIND:
                    break
            return str(refusal) or replica.execute(text.encode(), parameters, binary=True).fetchall()
