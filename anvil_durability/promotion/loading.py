"""Turns the region's copy into a global database."""

# ruff: noqa: S608 - the names come from the catalog, which has quoted them

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Final, NamedTuple

from django.db import connection, connections, transaction
from psycopg import sql

from anvil_durability.backup.rows.tables import advance_sequences, columns_of, dump_table, load, wide_sequences
from anvil_durability.databases.database_urls import configure_django_databases
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_durability.databases.migrate import migrate
from anvil_durability.databases.migration_state import expected_migrations
from anvil_durability.databases.postgres import GLOBAL_DATABASE, create_databases
from anvil_durability.promotion import comparison, fence
from control.deployment import get_deployment
from control.global_copy import tables, transfer
from control.global_copy.link import LINK
from control.models import Promotion, Region
from control.models.promotion import URL_CONTEXT
from control.services import audit
from control.services.buckets import bucket_phases
from control.services.origin import AuditOrigin
from control.services.topology import guest_clusters
from dataplane.errors import Conflict
from dataplane.metadata.models.region import read_database_id
from dataplane.runtime.failpoints import hit

_LEFT_EMPTY: Final = (tables.AUDIT_TABLE, "control_adminuser_groups", "control_adminuser_user_permissions")
"""The copy lacks the audit trail, and Django's groups and permissions, which Anvil does not use."""
_IDS_PER_MILLISECOND: Final = 1000


class Handover(NamedTuple):
    """The places of the two global databases: self-managed clusters, or else the operator's servers."""

    urls: Mapping[str, str]
    """The URLs of the new global database and of the regional one."""
    cluster: str = ""
    former_cluster: str = ""
    former_url: str = ""


def require_copy() -> transfer.CopyState:
    """Return the state of a copy that can be promoted, however old it is. Raises `Conflict` if there is none."""
    state = transfer.read_state()
    if state.token is None or state.as_of is None:
        raise Conflict(
            "This region has no complete copy of the global database. Promote another region, or restore a backup "
            "(docs/deploy/regions.md)."
        )
    needed = {name for app, name in expected_migrations(GLOBAL_ALIAS) if app == "control"}
    if differing := needed.symmetric_difference(state.migrations.split()):
        raise Conflict(
            f"The region's copy is from {'an earlier' if differing <= needed else 'a later'} version of Anvil: it "
            f"differs in the migration {min(differing)}. Run the command with that version."
        )
    return state


def make_room(global_url: str, server_url: str) -> None:
    """Rename the database from a time when this cluster was the home, and put an empty one in its place."""
    with fence.connect(global_url) as database:
        if (found := fence.read(database)) is None:
            return
    fresh = f"{GLOBAL_DATABASE}_next"
    create_databases(server_url, (fresh,))
    renamings = (GLOBAL_DATABASE, f"{GLOBAL_DATABASE}_until_{found.successor['promotion']}"), (fresh, GLOBAL_DATABASE)
    with fence.connect(server_url) as server, server.transaction():
        for names in renamings:
            server.execute(sql.SQL("ALTER DATABASE {} RENAME TO {}").format(*map(sql.Identifier, names)))


def promote(handover: Handover, after: int, origin: AuditOrigin) -> Promotion:
    """Load the copy in one transaction, or find that an earlier attempt has. Django then uses the new database.

    The generation is above `after`. Raises `Conflict` if the database is not empty.
    """
    LINK.close()
    configure_django_databases(handover.urls)
    with _locked_copy() as (copy, state):
        with fence.connect(handover.urls[GLOBAL_ALIAS]) as target:
            if fence.is_in_use(target):
                earlier = _earlier_attempt(target, after)
                if not handover.cluster:  # A cluster follows its promotion by itself.
                    _require_same_copy(earlier, copy, state)
                return earlier
        migrate(handover.urls)
        with transaction.atomic():
            _load_tables(copy)
            promotion = _record(handover, state, after, origin)
            hit("promotion.loaded")
    return promotion


@contextmanager
def _locked_copy() -> Iterator[tuple[Any, transfer.CopyState]]:
    """Keep the copy as it is, and a second command waiting."""
    regional = connections[REGIONAL_ALIAS]
    with transaction.atomic(REGIONAL_ALIAS), regional.cursor() as cursor:
        cursor.execute("SELECT FROM global_copy FOR UPDATE")
        yield regional.connection, require_copy()


def _earlier_attempt(target: Any, after: int) -> Promotion:
    if fence.read(target) is None and fence.promotions_in(target):
        last = Promotion.objects.last()
        if last is not None and last.database_id == read_database_id() and last.generation > after:
            return last
    raise Conflict(f"The database {target.info.dbname!r} is already in use. A promotion needs an empty one.")


def _require_same_copy(earlier: Promotion, copy: Any, state: transfer.CopyState) -> None:
    """Refuse an interrupted promotion after which the region has gone on with the former database."""
    is_followed = any(each.generation == earlier.generation for each in fence.promotions_in(copy))
    if not is_followed and state.token != earlier.copy_token:
        raise Conflict(
            f"The database holds the promotion of an older copy, from {earlier.copied_at:%Y-%m-%d %H:%M} UTC. Pass an "
            "empty one as --database-url."
        )


def _load_tables(copy: Any) -> None:
    with connection.cursor() as cursor:
        cursor.execute("SET LOCAL anvil.restoring = on")
        for table in (each.name for each in tables.describe(cursor) if each.name not in _LEFT_EMPTY):
            columns = columns_of(copy, table)
            cursor.execute(f"DELETE FROM {table}")
            load(connection.connection, table, columns, dump_table(copy, table, columns))
            cursor.execute(f"ANALYZE {table}")


def _record(handover: Handover, state: transfer.CopyState, after: int, origin: AuditOrigin) -> Promotion:
    earlier = Promotion.objects.values_list("generation", flat=True)
    generation = max(int(time.time() * 1000), max([after, *earlier]) + 1)
    # The former database and any rival go on counting, and the copy does not tell how far. The clock separates them.
    first_ids = dict.fromkeys(wide_sequences(connection.connection), generation * _IDS_PER_MILLISECOND)
    advance_sequences(connection.connection, first_ids)
    if (region := Region.objects.filter(database_id=read_database_id()).first()) is None:
        raise Conflict("The copy does not list this region's database. It was deleted or replaced, so promote another.")
    assert region.database_id is not None and state.token is not None and state.as_of is not None
    promotion = Promotion(
        generation=generation,
        region=region.name,
        database_id=region.database_id,
        cluster=handover.cluster,
        former_cluster=handover.former_cluster,
        copy_token=state.token,
        copied_at=state.as_of,
    )
    if handover.cluster:
        guest_clusters.exchange_home(handover.cluster, handover.former_cluster)
    else:
        sealed = get_deployment().key_ring.seal(handover.former_url.encode(), URL_CONTEXT)
        promotion.key_id, promotion.sealed_url = sealed
    promotion.save()
    comparison.record_base(generation)
    bucket_phases.resume_unfinished(origin)
    details = {"generation": generation, "copied_at": state.as_of.isoformat()}
    audit.record(origin, "region.promote", region.name, after=details)
    return promotion
