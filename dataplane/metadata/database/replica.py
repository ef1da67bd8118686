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
from django.db import connections
from django.db.models import QuerySet
from prometheus_client import Histogram
from psycopg.rows import TupleRow

from dataplane.errors import DomainError
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import statement
from dataplane.metadata.database.timeout_connection import PatientConnection
from dataplane.runtime.backoff import Backoff
from dataplane.telemetry import metrics

logger = logging.getLogger(__name__)

WAIT_SECONDS: Final = 0.5
"""The maximum time to wait for a pooled connection to the replica."""
CONNECT_SECONDS: Final = 2
"""The connect timeout of a report's connection. This is the minimum that libpq accepts."""
LOOKS: Final = (0.0, 0.001, 0.002, 0.004, 0.008, 0.016)
"""The delay in seconds before each check of whether the replica has caught up."""
SHORTEST_REST_SECONDS: Final = 1.0
_BACKOFF: Final = Backoff(first_seconds=SHORTEST_REST_SECONDS, factor=2.0, max_seconds=30.0)

_WRITTEN = statement(
    """
    SELECT lsn::text, left(pg_walfile_name(lsn), 8), (SELECT system_identifier::text FROM pg_control_system())
    FROM pg_current_wal_insert_lsn() AS lsn
    """
)
"""The query for the primary's WAL insert position, timeline and system identifier.

The position covers everything visible, including asynchronous commits such as text index documents. A failover starts a
new timeline, and positions on different timelines are not comparable.
"""
_ABOUT: Final = ("position", "timeline", "system")
_BEHIND: Final = "it is behind"
_HAS_IT = statement(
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


class Reads(Protocol):
    async def read(
        self, query: bytes, parameters: dict[str, Any], *, timed_as: Histogram = metrics.DATABASE_OTHER
    ) -> list[TupleRow]:
        """Run a read-only statement and return all rows."""
        ...


class _Replica:
    """Tracks the health of a replica. An unusable one is skipped with exponential backoff, starting at one second."""

    def __init__(self) -> None:
        self._rests_until = 0.0
        self._rest_seconds = SHORTEST_REST_SECONDS
        self._trouble = ""

    def _is_well(self) -> None:
        metrics.REPLICA_READS_BY_REPLICA.inc()
        self._rest_seconds = SHORTEST_REST_SECONDS
        if self._trouble:
            self._trouble = ""
            logger.info("The replica is used again")

    def _leave_alone(self, trouble: str) -> None:
        if monotonic() < self._rests_until:
            return  # A concurrent read has already started the backoff.
        self._rests_until = monotonic() + self._rest_seconds
        self._rest_seconds = _BACKOFF.next_seconds(self._rest_seconds)
        if trouble != self._trouble:
            self._trouble = trouble
            logger.warning("The replica is not used for now: the primary answers", extra={"reason": trouble})


class ReplicaReads(_Replica):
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
            [written] = await self._primary.read(_WRITTEN, {})
            try:
                answer = await self._ask(written, query, parameters, timed_as)
                if not isinstance(answer, str):
                    self._is_well()
                    return answer
                trouble = answer
            except (DomainError, psycopg.Error) as error:
                if isinstance(error.__cause__, psycopg.errors.QueryCanceled):
                    raise  # The query timed out, and would on the primary too.
                trouble = str(error)
            self._leave_alone(trouble)
        metrics.REPLICA_READS_BY_PRIMARY.inc()
        return await self._primary.read(query, parameters, timed_as=timed_as)

    async def _ask(
        self, written: TupleRow, query: bytes, parameters: dict[str, Any], timed_as: Histogram
    ) -> list[TupleRow] | str:
        """Return the rows once the replica has replayed up to `written`, or the reason why it cannot serve the read.

        The check is repeated for every read, because another connection may reach a different replica, or one that a
        crash has set back.
        """
        about = dict(zip(_ABOUT, written, strict=True))
        for seconds in LOOKS:
            if seconds:
                await asyncio.sleep(seconds)
            answer = await self._replica.read_unless(_HAS_IT, about, query, parameters, timed_as=timed_as)
            if answer != _BEHIND:
                break
        return answer


class ReplicaReports(_Replica):
    """Runs Django queries on the replica, from any thread. Reports are rare, so each opens its own connection."""

    def __init__(self, dsn: str) -> None:
        super().__init__()
        self._dsn = dsn

    def rows(self, query: QuerySet[Any, Any]) -> list[TupleRow]:
        """Return the rows of a `values_list` query whose columns need no conversion. Raises `django.db.Error`."""
        if monotonic() >= self._rests_until:
            with connections[query.db].cursor() as primary:
                primary.execute(_WRITTEN.decode())
                about = dict(zip(_ABOUT, primary.fetchone(), strict=True))
            try:
                answer = self._ask(about, query)
            except psycopg.Error as error:
                answer = str(error)
            if not isinstance(answer, str):
                self._is_well()
                return answer
            self._leave_alone(answer)
        metrics.REPLICA_READS_BY_PRIMARY.inc()
        return list(query)

    def _ask(self, about: dict[str, Any], query: QuerySet[Any, Any]) -> list[TupleRow] | str:
        """Return the rows, or the reason why the replica cannot serve the query.

        The check and the query share a transaction, so that a pooler uses the same session for both.
        """
        text, parameters = query.query.sql_with_params()
        with PatientConnection.connect(self._dsn, connect_timeout=CONNECT_SECONDS, prepare_threshold=None) as replica:
            replica.isolation_level = psycopg.IsolationLevel.READ_COMMITTED
            replica.execute("SET LOCAL TimeZone = 'UTC'")
            for seconds in LOOKS:
                sleep(seconds)
                [(objected,)] = replica.execute(_HAS_IT, about).fetchall()
                if objected != _BEHIND:
                    break
            return str(objected) or replica.execute(text.encode(), parameters, binary=True).fetchall()
