"""Recognizes a start from a copy of a deployment, which shares the original's tiers, backups, remotes and webhooks.

Each start records in the regional database where the stores and that database are. A deployment is a copy if all of
the following hold. Otherwise it continues the original, as after a failover, an upgrade or the move of a store.

- The database is a copy. An embedded one is copied with its stores.
- The node has none of the very files that it had. One store that is no copy is enough to lock out the original.
- The original may still exist: it was on another machine, or one of its stores is still at its old path.

There is no record after a restore, a recovery or release 0.4.0. Only the paths of the stores are known then.
"""

from __future__ import annotations

import logging
import socket
from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any, Final

from django.db import connections, transaction
from django.db.models.functions import Now
from psycopg.conninfo import conninfo_to_dict

from anvil_durability.backup.deployment import mark_as_copy
from anvil_durability.databases.configured_urls import urls_by_alias
from anvil_durability.databases.db_router import REGIONAL_ALIAS
from anvil_durability.drive_calls import call_on_drives
from anvil_site.configuration.options import Options
from anvil_site.node.cluster.member_stores import is_member
from control.models import Store
from control.services import copy_pause
from dataplane.metadata.database.tables import LEASE
from dataplane.metadata.models import LeaseRow
from dataplane.shards.store.file_systems import creation_mark
from dataplane.shards.store.identity import IDENTITY_FILE, NotAStore, read_identity

logger = logging.getLogger("anvil_site.node.start.copy_check")

NAME: Final = "location"
"""The name of a lease that is never acquired. Its cursor is the record."""
_OIDS: Final = "SELECT oid, %s::regclass::oid FROM pg_database WHERE datname = current_database()"


@dataclass(frozen=True, slots=True)
class StoreLocation:
    store_id: str
    machine: str
    path: str
    created: str
    """The `creation_mark` of `store.json`."""
    changed_ns: int
    """Its change time, which identifies it on file systems that number their files anew at each mount."""

    def is_same_file(self, other: StoreLocation) -> bool:
        return self.created == other.created or self.changed_ns == other.changed_ns


def pause_if_copied(options: Options) -> None:
    """Record where the node runs, and pause the work that changes other systems if the deployment is a copy."""
    found = call_on_drives(options.storage_paths, _locate).values()
    stores = {each.store_id: each for each in found if isinstance(each, StoreLocation)}
    database = "" if options.embedded_database else _external_database(options)
    fresh = {"holder": "", "token": 0, "expires": Now(), "cursor": {"database": None, "stores": {}}}
    with transaction.atomic(using=REGIONAL_ALIAS):
        row, _ = LeaseRow.objects.select_for_update().get_or_create(name=NAME, defaults=fresh)
        record: Any = row.cursor
        earlier = [StoreLocation(**fields) for store_id, fields in record["stores"].items() if store_id in stores]
        earlier = earlier or _reported_locations(stores)
        # The members of a cluster share their database, so one with copied stores has only moved.
        has_other_database = not is_member(options) if options.embedded_database else record["database"] != database
        if has_other_database and _may_have_original(earlier, stores):
            copy_pause.pause(options.region)
            mark_as_copy()
        if earlier or record["database"] is None:  # A new node cannot tell, and leaves that to the others.
            record["database"] = database
        record["stores"] |= {store_id: asdict(each) for store_id, each in stores.items()}
        row.save(update_fields=["cursor"])
    copy_pause.forget_resumed(options.region)
    if problem := copy_pause.problem(options.region):
        logger.error(problem)


def _reported_locations(stores: Mapping[str, StoreLocation]) -> list[StoreLocation]:
    """Return the paths that nodes have reported for the stores, as if on this machine and without their files."""
    paths = Store.objects.filter(store_id__in=list(stores)).exclude(path="").values_list("store_id", "path")
    return [replace(stores[store_id], path=path, created="", changed_ns=0) for store_id, path in paths]


def _may_have_original(earlier: list[StoreLocation], stores: Mapping[str, StoreLocation]) -> bool:
    """Return whether all stores are copies of the `earlier` ones, and those are not known to be gone."""
    if any(each.is_same_file(stores[each.store_id]) for each in earlier):
        return False
    if any(each.machine != stores[each.store_id].machine for each in earlier):
        return True
    return any(
        isinstance(left, StoreLocation) and left.store_id in stores and not left.is_same_file(stores[left.store_id])
        for left in call_on_drives([Path(each.path) for each in earlier], _locate).values()
    )


def _locate(path: Path) -> StoreLocation | None:
    """Describe the store at `path`, if there is one. Raises OSError."""
    try:
        store_id = read_identity(path).id
    except NotAStore:
        return None
    # Containers may share a name and see different volumes at one path, but each has a root directory of its own.
    machine = f"{socket.gethostname()}/{creation_mark(Path('/'))}"
    file = path / IDENTITY_FILE
    return StoreLocation(store_id, machine, str(path.resolve()), creation_mark(file), file.stat().st_ctime_ns)


def _external_database(options: Options) -> str:
    """Return a value that changes when the regional database gets another address or is restored from a dump."""
    address = conninfo_to_dict(urls_by_alias(options)[REGIONAL_ALIAS])
    with connections[REGIONAL_ALIAS].cursor() as cursor:
        cursor.execute(_OIDS, [LEASE])
        return " ".join(map(str, [*(address.get(name, "") for name in ("host", "port", "dbname")), *cursor.fetchone()]))
