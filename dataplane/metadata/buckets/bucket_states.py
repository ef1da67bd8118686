"""Creates and retires buckets in the regional database on behalf of the control plane.

Implements `dataplane.ports.RegionalBuckets` synchronously, over Django's connection.
"""

from __future__ import annotations

from dataclasses import asdict
from typing import Any

from django.db import OperationalError, connections, transaction

from dataplane.contracts.buckets import NewBucketState
from dataplane.contracts.standby import Role
from dataplane.errors import MetadataUnavailable, OperationAborted
from dataplane.metadata.database.tables import (
    BUCKET_STATE,
    ICEBERG_NAMESPACE,
    ICEBERG_TABLE,
    OBJECT_VERSION,
    PERSONALDB_GROUP,
    STANDBY_PAIR,
    statement,
)
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tasks.task_enqueue import insert_tasks

LOCK_TIMEOUT = "5s"
"""The maximum time that retiring a bucket waits for commits in progress, which take milliseconds each."""

_COLUMNS = "bucket_id, versioning, object_lock, name, tenant_id, tenant_name, created"
_VALUES = """
    %(bucket_id)s::bigint, %(versioning)s::smallint, %(object_lock)s::boolean, %(name)s::text, %(tenant_id)s::bigint,
    %(tenant_name)s::text, %(created)s::timestamptz
    """

ENSURE = statement(f"INSERT INTO {BUCKET_STATE} ({_COLUMNS}) VALUES ({_VALUES}) ON CONFLICT (bucket_id) DO NOTHING")

# Records the names and owners that are missing, and returns the buckets that have no state or a deleted one.
LABEL = statement(
    f"""
    WITH known (id, name, tenant_id, tenant_name) AS (
        SELECT * FROM unnest(%(ids)s::bigint[], %(names)s::text[], %(tenant_ids)s::bigint[], %(tenants)s::text[])
    )
    , labelled AS (
        UPDATE {BUCKET_STATE} s SET name = known.name, tenant_id = known.tenant_id, tenant_name = known.tenant_name
        FROM known WHERE s.bucket_id = known.id AND s.name IS NULL
    )
    SELECT id FROM known WHERE NOT EXISTS (SELECT FROM {BUCKET_STATE} WHERE bucket_id = known.id AND NOT deleted)
    """
)

REVIVE = statement(
    f"""
    INSERT INTO {BUCKET_STATE} AS s ({_COLUMNS}) VALUES ({_VALUES})
    ON CONFLICT (bucket_id) DO UPDATE SET deleted = false, epoch = s.epoch + 1 WHERE s.deleted
    """
)

LOCK = statement(f"SELECT deleted FROM {BUCKET_STATE} WHERE bucket_id = %(bucket_id)s FOR UPDATE")

IS_EMPTY = statement(
    f"""
    SELECT NOT (
        EXISTS (SELECT FROM {OBJECT_VERSION} WHERE bucket_id = %(bucket_id)s AND is_current)
        OR EXISTS (SELECT FROM {OBJECT_VERSION} WHERE bucket_id = %(bucket_id)s AND NOT is_current)
        OR EXISTS (SELECT FROM {PERSONALDB_GROUP} WHERE bucket_id = %(bucket_id)s)
    )
    """
)

RETIRE = statement(
    f"""
    INSERT INTO {BUCKET_STATE} AS s (bucket_id, deleted) VALUES (%(bucket_id)s, true)
    ON CONFLICT (bucket_id) DO UPDATE SET deleted = true, epoch = s.epoch + 1
    """
)

# The bucket is empty, so its Iceberg tables have already lost their files. It has no standby either.
DELETE_CATALOG = statement(
    f"""
    WITH tables AS (DELETE FROM {ICEBERG_TABLE} WHERE bucket_id = %(bucket_id)s)
    , pair AS (DELETE FROM {STANDBY_PAIR} WHERE bucket_id = %(bucket_id)s AND role = '{Role.SERVING}')
    DELETE FROM {ICEBERG_NAMESPACE} WHERE bucket_id = %(bucket_id)s
    """
)

# As on AWS and Ceph, uploads in progress do not prevent deleting a bucket. There may be many, so a task aborts them
# once the bucket accepts no more writes.
ADD_TASK = statement(
    insert_tasks(
        f"""
        SELECT '{TaskKind.DELETE_BUCKET}', jsonb_build_object('bucket_id', %(bucket_id)s::bigint),
            (%(bucket_id)s::bigint)::text, 0::smallint, NULL::timestamptz
        """
    )
)

_LOCK_NOT_AVAILABLE = "55P03"


def state_parameters(state: NewBucketState) -> dict[str, Any]:
    return {**asdict(state), "versioning": int(state.versioning)}


class RegionalBucketStates:
    """Manages bucket state rows. Each call is a separate transaction on the Django database `alias`."""

    def __init__(self, alias: str = "regional") -> None:
        self._alias = alias

    def ensure(self, state: NewBucketState) -> None:
        """Create the bucket's state row if it does not exist. An existing row is left unchanged."""
        try:
            with connections[self._alias].cursor() as cursor:
                cursor.execute(ENSURE.decode(), state_parameters(state))
        except OperationalError as error:
            raise MetadataUnavailable(str(error)) from error

    def retire(self, bucket_id: int) -> bool:
        """Mark the bucket deleted and queue a task that aborts its uploads.

        Return False if the bucket still has a version, a delete marker or a PersonalDB group.

        This is free of races because every commit holds the state row FOR KEY SHARE. Commits in progress finish first,
        and later ones wait for this transaction and then read `deleted`. The emptiness check is a separate statement
        after the lock, so that its snapshot includes all earlier commits.
        """
        parameters = {"bucket_id": bucket_id}
        try:
            with transaction.atomic(using=self._alias), connections[self._alias].cursor() as cursor:
                cursor.execute(f"SET LOCAL lock_timeout = '{LOCK_TIMEOUT}'; SET LOCAL enable_seqscan = off")
                cursor.execute(LOCK.decode(), parameters)
                state = cursor.fetchone()
                if state is not None and state[0]:
                    return True
                cursor.execute(IS_EMPTY.decode(), parameters)
                row = cursor.fetchone()
                if row is None or not row[0]:
                    return False
                cursor.execute(RETIRE.decode(), parameters)
                cursor.execute(DELETE_CATALOG.decode(), parameters)
                cursor.execute(ADD_TASK.decode(), parameters)
                return True
        except OperationalError as error:
            if getattr(error.__cause__, "sqlstate", None) == _LOCK_NOT_AVAILABLE:
                raise OperationAborted(f"bucket {bucket_id}") from error
            raise MetadataUnavailable(str(error)) from error
