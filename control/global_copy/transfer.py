"""Loads the region's copy of the global database, and keeps it current in rounds that any process can run.

Both sides record a random token for each round. If they disagree, one database has been restored, and the queue no
longer describes their difference. The global side learns a token first, so an interrupted round is simply repeated.
"""

# ruff: noqa: S608 - the statements are built from constants

from __future__ import annotations

import logging
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import datetime, timedelta
from functools import cached_property
from typing import Any, Final, NamedTuple
from uuid import UUID, uuid4

from django.db import DEFAULT_DB_ALIAS, connections, transaction

from control.global_copy import local_changes, tables

logger = logging.getLogger("control.global_copy.transfer")

REGIONAL: Final = "regional"
RENEWAL_INTERVAL: Final = timedelta(seconds=10)
SETTLING_TIME: Final = timedelta(seconds=2)
"""The time for which a process assumes that its region still has no copy. A new copy is not used before it is over."""
REPORT_TABLES: Final = (
    "control_dailyusage", "control_importentry", "control_importrecord", "control_lease", "control_node",
    "control_store", "control_tenantpurge", "control_usageledger",
)  # fmt: skip
"""The tables whose changes end nobody's access. They change all the time, so nothing waits for them."""
_MAX_CHANGES: Final = 50_000
"""The length of a queue beyond which everything is loaded again."""

# A dump gives the table another OID, so a restored copy, which may lack revocations, is not used.
_IS_LOADED: Final = "token IS NOT NULL AND table_oid = tableoid::bigint"
REMAINING_SECONDS: Final = f"""
    SELECT coalesce(max(extract(epoch FROM expires_at - now())), 0)::float FROM global_copy
    WHERE {_IS_LOADED} AND confirmed_at < now() + interval '1 minute'
    """
_READ_STATE: Final = f"""
    SELECT CASE WHEN {_IS_LOADED} THEN token END, migrations, confirmed_at, expires_at,
        coalesce(confirmed_at NOT BETWEEN now() - %s * interval '1 second' AND now(), true), clock_timestamp(), as_of
    FROM global_copy
    """
_MIGRATIONS: Final = "(SELECT string_agg(name, ' ' ORDER BY id) FROM django_migrations WHERE app = 'control')"
_SUBSCRIBE: Final = """
    INSERT INTO control_regioncopy (database_id, region, token, next_token, confirmed_at, expires_at)
    VALUES (%(id)s, %(region)s, %(new)s, %(new)s, now(), now() + %(lifetime)s)
    ON CONFLICT (database_id) DO UPDATE SET (region, token, next_token, confirmed_at, expires_at)
        = (excluded.region, excluded.token, excluded.token, now(), excluded.expires_at);
    DELETE FROM control_queuedchange WHERE database_id = %(id)s
    """
_RENEW: Final = f"""
    UPDATE control_regioncopy SET token = %(token)s, next_token = %(new)s, confirmed_at = now(),
        expires_at = greatest(expires_at, now() + %(lifetime)s)
    WHERE database_id = %(id)s AND %(token)s IN (token, next_token) AND expires_at > now()
        AND md5({_MIGRATIONS}) = md5(%(migrations)s)
    """
_READ_QUEUE: Final = f"""
    SELECT id, table_name, key::text FROM control_queuedchange WHERE database_id = %(id)s LIMIT {_MAX_CHANGES + 1}
    """
_CONFIRM: Final = """
    UPDATE global_copy SET token = %(new)s, as_of = %(as_of)s, confirmed_at = CASE WHEN is_settled THEN %(began)s END,
        expires_at = CASE WHEN is_settled THEN %(began)s + %(lifetime)s END
    FROM (SELECT %(began)s NOT BETWEEN loaded_at - %(settling)s AND loaded_at + %(settling)s FROM global_copy)
        AS age (is_settled)
    """
_ACKNOWLEDGE: Final = """
    UPDATE control_regioncopy SET token = next_token WHERE database_id = %(id)s AND next_token = %(new)s;
    DELETE FROM control_queuedchange WHERE database_id = %(id)s AND id = ANY (%(changes)s::bigint[])
    """
_QUEUED: Final = """
    SELECT database_id, EXISTS (
        SELECT FROM control_queuedchange q WHERE q.database_id = c.database_id AND (%(all)s OR (
            table_name <> ALL (%(ignored)s)
            AND (table_name <> 'control_relation' OR key IS NULL OR (key ->> 'tenant_id')::bigint = %(tenant)s))))
    FROM control_regioncopy c WHERE region = %(region)s AND expires_at > now()
    """
_FORGET_EXPIRED: Final = """
    DELETE FROM control_queuedchange
    WHERE database_id NOT IN (SELECT database_id FROM control_regioncopy WHERE expires_at > now())
    """
_DROP_REPEATED: Final = """
    DELETE FROM control_queuedchange WHERE id = ANY (ARRAY(
        SELECT id FROM control_queuedchange WHERE id IN (
            SELECT unnest((array_agg(q.id ORDER BY q.id DESC))[2:])
            FROM control_queuedchange q JOIN control_regioncopy c USING (database_id)
            WHERE c.confirmed_at < now() - interval '2 minutes' AND q.table_name = %s
            GROUP BY database_id, q.key
        )
        FOR UPDATE SKIP LOCKED
    ))
    """
_UNSUBSCRIBE: Final = f"DELETE FROM control_regioncopy WHERE region = %s AND database_id = %s; {_FORGET_EXPIRED}"
# Neither a cut nor a stopped process may leave a transaction open.
_LIMIT_IDLE_TIME: Final = "SET LOCAL idle_in_transaction_session_timeout = '{}s'"


class CopyState(NamedTuple):
    token: UUID | None = None
    """The token of the last round, or None if the copy must be loaded."""
    migrations: str = ""
    """The names of the migrations that the global database had, separated by spaces."""
    confirmed_at: datetime | None = None
    expires_at: datetime | None = None
    is_due: bool = True
    """Whether the copy should be renewed even if nothing has changed."""
    read_at: datetime | None = None
    as_of: datetime | None = None

    def has_round_since(self, earlier: CopyState) -> bool:
        """Return whether a whole round lies between the two states. One round thus serves all who waited for it."""
        if self.token == earlier.token or self.confirmed_at is None or earlier.read_at is None:
            return False
        return self.confirmed_at > earlier.read_at


def drop_repeated_changes(table: str) -> None:
    """Keep only the last change of each row queued for the regions that are away. Use it for a table of reports."""
    with connections[DEFAULT_DB_ALIAS].cursor() as original:
        original.execute(_DROP_REPEATED, [table])


def read_state() -> CopyState:
    with connections[REGIONAL].cursor() as copy:
        copy.execute(_READ_STATE, [RENEWAL_INTERVAL.total_seconds()])
        return CopyState(*copy.fetchone() or ())


class GlobalCopy:
    """The copy of one region. The methods block, and need a connection to the global database itself."""

    def __init__(self, region: str, lifetime: timedelta) -> None:
        self._region = region
        self._lifetime = lifetime

    def keep_current(self, before_load: Callable[[], object] = lambda: None) -> None:
        """Do whatever the copy needs. This is three queries if it needs nothing."""
        self.send_local_changes()
        state = read_state()
        if state.token is None:
            before_load()
            self._load()
        elif state.is_due or self.has_queued_changes(of_any_kind=True) is not False:
            self.catch_up()
        if state.is_due:
            with connections[DEFAULT_DB_ALIAS].cursor() as original:
                original.execute(_FORGET_EXPIRED)

    def has_queued_changes(self, relations_of: int | None = None, *, of_any_kind: bool = False) -> bool | None:
        """Return whether the copy lacks changes that may end access, or None if the region has no copy.

        Applications write relationships all the time, so only those of the tenant `relations_of` count.
        """
        scope: dict[str, Any] = {"all": of_any_kind, "ignored": list(REPORT_TABLES), "tenant": relations_of}
        with connections[DEFAULT_DB_ALIAS].cursor() as original:
            original.execute(_QUEUED, scope | {"region": self._region})
            queued: dict[UUID | None, bool] = dict(original.fetchall())
        return queued.get(self._database_id) if queued else None

    def send_local_changes(self) -> None:
        with connections[REGIONAL].cursor() as copy:
            if not local_changes.exist(copy):
                return
        with _locked_copy():
            logger.info("Sending what the region has changed while it was cut off")

    def catch_up(self) -> None:
        """Apply the queued changes. If the queue does not suffice, keep the copy from being used until it is loaded."""
        if (before := read_state()).token is None:
            return  # Do not wait for the lock of a load. A round follows that load.
        with _locked_copy() as (original, copy):
            state = read_state()
            if state.token is None or state.has_round_since(before):
                return
            values = self._values() | {"token": state.token, "migrations": state.migrations, "began": state.read_at}
            original.execute(_RENEW, values)
            applied = _apply_queue(original, copy, values) if original.rowcount else None
            if applied is None:
                self.withdraw()
                return
            changes, as_of = applied
            copy.execute(_CONFIRM, values | {"as_of": as_of})
        with connections[DEFAULT_DB_ALIAS].cursor() as original:
            original.execute(_ACKNOWLEDGE, values | {"changes": changes})

    def withdraw(self) -> None:
        """Keep the copy from being used until it has been loaded again."""
        with connections[REGIONAL].cursor() as copy:
            copy.execute("UPDATE global_copy SET token = NULL, confirmed_at = NULL, expires_at = NULL")

    def remove(self) -> None:
        """Delete the copy, if there is one, and end the queueing of changes for it."""
        if drop_copy():
            with connections[DEFAULT_DB_ALIAS].cursor() as original:
                original.execute(_UNSUBSCRIBE, [self._region, self._database_id])

    def _load(self) -> None:
        values = self._values()
        with connections[REGIONAL].cursor() as copy:
            copy.execute("INSERT INTO global_copy (id, migrations) VALUES (1, '') ON CONFLICT DO NOTHING")
        with _locked_copy(idle_seconds=120) as (original, copy):
            if read_state().token is not None:
                return  # Another node has loaded it meanwhile.
            original.execute(_SUBSCRIBE, values)
            # A migration after this point changes the list, so the first round would find the copy unfit.
            original.execute(f"SELECT {_MIGRATIONS}")
            [migrations] = original.fetchone()
            found = tables.describe(original)
            tables.follow(original, found)
            tables.drop(copy)
            with _snapshot(original, idle_seconds=120) as as_of:
                tables.create(original, copy, found)
            local_changes.guard(copy, found)
            copy.execute(
                "UPDATE global_copy SET token = %(new)s, migrations = %(migrations)s, table_oid = tableoid::bigint, "
                "loaded_at = clock_timestamp(), confirmed_at = NULL, expires_at = NULL, as_of = %(as_of)s",
                values | {"migrations": migrations, "as_of": as_of},
            )
        logger.info("Loaded the region's copy of the global database")

    def _values(self) -> dict[str, Any]:
        names = {"id": self._database_id, "region": self._region}
        return names | {"new": uuid4(), "lifetime": self._lifetime, "settling": SETTLING_TIME}

    @cached_property
    def _database_id(self) -> UUID | None:
        from dataplane.metadata.models.region import read_database_id  # noqa: PLC0415 - the backend loads before models

        return read_database_id()


def drop_copy() -> bool:
    """Delete the copy, once the global database has its local changes. Return whether there was one."""
    with connections[REGIONAL].cursor() as copy:
        copy.execute("SELECT FROM global_copy")
        if not copy.rowcount:
            return False
    with _locked_copy() as (_, copy):
        tables.drop(copy)
        copy.execute("DELETE FROM global_copy")
    return True


@contextmanager
def _locked_copy(*, idle_seconds: int = 15) -> Iterator[tuple[Any, Any]]:
    """Yield cursors of the global database and of the copy, once the former has all changes of the latter."""
    with (
        connections[DEFAULT_DB_ALIAS].cursor() as original,
        transaction.atomic(REGIONAL),
        connections[REGIONAL].cursor() as copy,
    ):
        copy.execute(f"{_LIMIT_IDLE_TIME.format(idle_seconds)}; {local_changes.BEGIN_COPYING}")
        copy.execute("SELECT FROM global_copy FOR UPDATE")
        local_changes.repeat(original, copy)
        yield original, copy


@contextmanager
def _snapshot(original: Any, *, idle_seconds: int = 15) -> Iterator[datetime]:
    """Read the global database as of one instant, and yield that."""
    with transaction.atomic():
        original.execute(
            f"SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY; {_LIMIT_IDLE_TIME.format(idle_seconds)}; "
            "SELECT clock_timestamp()"
        )
        while original.nextset():
            pass
        yield original.fetchone()[0]


def _apply_queue(original: Any, copy: Any, values: dict[str, Any]) -> tuple[list[int], datetime] | None:
    """Bring the copy to one snapshot of the global database. Return the IDs of the changes and its time, if it can."""
    with _snapshot(original) as as_of:
        original.execute(_READ_QUEUE, values)
        changes = original.fetchall()
        if len(changes) > _MAX_CHANGES or any(key is None for _, _, key in changes):
            return None
        keys: dict[str, set[str]] = defaultdict(set)
        for _, table, key in changes:
            keys[table].add(key)
        for table, changed in keys.items():
            tables.refresh(original, copy, table, list(changed))
    return [change_id for change_id, _, _ in changes], as_of
