"""Changes a region's side of a pair for the control plane, over Django's connection."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from django.db import OperationalError, connections, router, transaction
from psycopg.errors import DeadlockDetected, LockNotAvailable

from dataplane.contracts.standby import ItemKind
from dataplane.errors import OperationAborted
from dataplane.metadata.buckets.bucket_states import LOCK, LOCK_TIMEOUT
from dataplane.metadata.database.tables import BUCKET_USAGE, OBJECT_VERSION, statement
from dataplane.metadata.models import StandbyPairRow
from dataplane.metadata.standby.items import PLAIN_NAMES
from dataplane.metadata.standby.pair_rows import BYPASS_TRIGGERS, START_SCAN

INSTALL_TRIGGER: Final = "SELECT install_standby_trigger()"
_INSTALL_SECONDS: Final = 20.0
_ROWS_PER_DROP: Final = 500
_BUCKET: Final = "bucket_id = %(bucket_id)s::bigint"

QUEUE_SETTINGS = statement(f"SELECT queue_standby_change(%(bucket_id)s::bigint, '{ItemKind.SETTINGS}', '', '')")

# The current versions go last. The journal gets no rows, because a watch would report deletions that did not happen.
DROP_VERSIONS = statement(
    f"""
    WITH doomed AS MATERIALIZED (
        SELECT * FROM (
            SELECT id, size FROM {OBJECT_VERSION} WHERE {_BUCKET} AND NOT is_current LIMIT {_ROWS_PER_DROP} FOR UPDATE
        ) past
        UNION ALL
        SELECT * FROM (
            SELECT id, size FROM {OBJECT_VERSION} WHERE {_BUCKET} AND is_current LIMIT {_ROWS_PER_DROP} FOR UPDATE
        ) present
        LIMIT {_ROWS_PER_DROP}
    )
    , counted AS (
        INSERT INTO {BUCKET_USAGE} AS u (bucket_id, versions, bytes)
        SELECT %(bucket_id)s::bigint, -count(*), -coalesce(sum(size), 0) FROM doomed
        ON CONFLICT (bucket_id) DO UPDATE
        SET versions = u.versions + excluded.versions, bytes = u.bytes + excluded.bytes
    )
    SELECT count(*), remove_versions(%(bucket_id)s::bigint, array_agg(id)) FROM doomed
    """
)
DROP_PLAIN_ROWS: Final = {kind: statement(f"DELETE FROM {kind} WHERE {_BUCKET}") for kind in PLAIN_NAMES}


def install_triggers() -> None:
    """Make the region track the buckets that have a pair. Each table's writers wait for half a second at most."""
    deadline = time.monotonic() + _INSTALL_SECONDS
    while True:
        try:
            with _transaction("500ms") as cursor:
                cursor.execute(INSTALL_TRIGGER)
                if not cursor.fetchone()[0]:
                    return
        except OperationAborted:
            if time.monotonic() >= deadline:
                raise
            time.sleep(0.5)


@contextmanager
def locked(bucket_id: int) -> Iterator[StandbyPairRow | None]:
    """Yield the bucket's pair in a transaction that has waited for the running commits, and keeps out new ones."""
    with _transaction(LOCK_TIMEOUT) as cursor:
        cursor.execute(LOCK.decode(), {"bucket_id": bucket_id})
        yield StandbyPairRow.objects.select_for_update(no_key=True).filter(pk=bucket_id).first()


def start_scan(bucket_id: int) -> None:
    execute(START_SCAN, {"bucket_id": bucket_id})


def request_round(bucket_id: int) -> None:
    """Queue a change that the other region confirms only while it follows."""
    execute(QUEUE_SETTINGS, {"bucket_id": bucket_id})


def drop_some(bucket_id: int) -> bool:
    """Delete some of the bucket's versions in the caller's transaction, and return whether none was left."""
    bucket = {"bucket_id": bucket_id}
    execute(BYPASS_TRIGGERS, {})
    [(count, _)] = execute(DROP_VERSIONS, bucket)
    if not count:
        for query in DROP_PLAIN_ROWS.values():
            execute(query, bucket)
    return not count


def execute(query: bytes, parameters: dict[str, Any]) -> list[Any]:
    with connections[router.db_for_write(StandbyPairRow)].cursor() as cursor:
        cursor.execute(query.decode(), parameters)
        return cursor.fetchall() if cursor.description else []


@contextmanager
def _transaction(lock_timeout: str) -> Iterator[Any]:
    alias = router.db_for_write(StandbyPairRow)
    try:
        with transaction.atomic(using=alias), connections[alias].cursor() as cursor:
            cursor.execute(f"SET LOCAL lock_timeout = '{lock_timeout}'; SET LOCAL enable_seqscan = off")
            yield cursor
    except OperationalError as error:
        if isinstance(error.__cause__, LockNotAvailable | DeadlockDetected):
            raise OperationAborted("the bucket") from error
        raise
