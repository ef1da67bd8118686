"""The durable list of a device's conflicts, in the table `_anvil_conflict` of its base copy.

A merge commits its conflicts to the live file together with the rows, and they move to the base copy afterwards. An
interrupted sync therefore loses none. A cleared conflict leaves a stub without values, so that its ID is not reused.
"""

from __future__ import annotations

import json
from collections.abc import Collection
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import apsw

from anvil.personaldb.engine.base_copy import BaseCopy, base_copy_path
from anvil.personaldb.engine.conflicts import MergeConflict, read_conflict, write_conflict
from anvil.personaldb.engine.errors import SyncError
from anvil.personaldb.format.changesets import in_transaction, open_database

_CLEARED: Final = '{"cleared": true, '
"""The prefix of the JSON document of a cleared conflict."""
_IS_LISTED: Final = f"substr(document, 1, {len(_CLEARED)}) != '{_CLEARED}'"
_REPORTED: Final = "conflicts_reported"


@dataclass(frozen=True, slots=True)
class StoredConflict:
    id: int | None
    """The conflict's ID. It is None until the next sync if the sync that found the conflict was interrupted."""
    entry: int
    """The last entry of the group's history that the merge included."""
    conflict: MergeConflict


def list_conflicts(path: Path) -> list[StoredConflict]:
    """Return the conflicts of a shared file that have not been cleared, oldest first. Needs no network."""
    merged, pending = 0, list[MergeConflict]()
    if path.exists():
        try:
            with closing(open_database(path)) as live:
                merged, pending = read_merge_marker(live)
        except apsw.Error as error:
            raise SyncError(f"{path} cannot be read: {error}") from error
    with closing(BaseCopy(base_copy_path(path))) as base_copy:
        is_moved, stored = merged <= base_copy.head[0], _stored(base_copy)
    return stored if is_moved else [*stored, *(StoredConflict(None, merged, conflict) for conflict in pending)]


def clear_conflicts(path: Path, ids: Collection[int]) -> list[StoredConflict]:
    """Remove conflicts and their values for good, and return them. Removes none if an ID is not in the list."""
    wanted = set(ids)
    with closing(BaseCopy(base_copy_path(path))) as base_copy:

        def work() -> list[StoredConflict]:
            found = [stored for stored in _stored(base_copy) if stored.id in wanted]
            if unknown := sorted(wanted.difference(stored.id for stored in found)):
                raise SyncError(
                    f"{path} has no conflict {', '.join(map(str, unknown))}, so nothing was cleared: "
                    "`anvil personaldb conflicts` lists the IDs"
                )
            stubs = [(_stub(stored.conflict), stored.id) for stored in found]
            base_copy.database.executemany("UPDATE _anvil_conflict SET document = ? WHERE id = ?", stubs)
            return found

        return in_transaction(base_copy.database, work)


def count_conflicts(base_copy: BaseCopy) -> int:
    return int(base_copy.database.execute(f"SELECT count(*) FROM _anvil_conflict WHERE {_IS_LISTED}").get)


def start_reporting(base_copy: BaseCopy) -> None:
    """Treat the conflicts that an earlier release stored as reported."""
    if base_copy.state(_REPORTED) is None:
        base_copy.set_state(
            _REPORTED, base_copy.database.execute("SELECT coalesce(max(id), 0) FROM _anvil_conflict").get
        )


def take_unreported(base_copy: BaseCopy) -> list[MergeConflict]:
    """Return the conflicts since the last sync that succeeded, including those of syncs that failed later on."""
    found = _stored(base_copy, after=base_copy.state(_REPORTED))
    if found:
        base_copy.set_state(_REPORTED, found[-1].id)
    return [stored.conflict for stored in found]


def read_merge_marker(live: apsw.Connection) -> tuple[int, list[MergeConflict]]:
    """Return the last entry merged into the live file, and its conflicts, if the base copy may not know of them."""
    if not list(live.execute("SELECT 1 FROM main.sqlite_schema WHERE name = '_anvil_merged'")):
        return 0, []
    ((number, *lists),) = list(live.execute("SELECT * FROM main._anvil_merged"))
    return int(number), [read_conflict(document) for documents in lists for document in json.loads(documents)]


def _stored(base_copy: BaseCopy, after: int = 0) -> list[StoredConflict]:
    query = f"SELECT id, entry, document FROM _anvil_conflict WHERE id > ? AND {_IS_LISTED} ORDER BY id"
    rows = base_copy.database.execute(query, (after,))
    return [StoredConflict(number, entry, read_conflict(document)) for number, entry, document in rows]


def _stub(conflict: MergeConflict) -> str:
    """Return the document of a cleared conflict. It has only what the next send needs to flag a resurrected row."""
    stub = MergeConflict("", (), "")
    if conflict.brought_back:
        stub = MergeConflict(conflict.table, conflict.key, "", brought_back=True, new_key=conflict.new_key)
    return _CLEARED + write_conflict(stub).removeprefix("{")
