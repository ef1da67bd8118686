"""Finds the newest copy of the database on the drives of stopped nodes, and starts from a duplicate of it."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import psycopg

from anvil_durability.cluster.database.copies import DatabaseCopy, WalEnd, newest_copy
from anvil_durability.cluster.database.detach import restore_mirror
from anvil_durability.cluster.database.state import DatabaseState
from anvil_durability.cluster.membership import require_membership
from anvil_durability.databases.mirrors import wal
from anvil_durability.databases.mirrors.directory import MirrorDamaged, MirrorDirectory
from anvil_durability.databases.mirrors.restore import restore_points
from anvil_durability.databases.postgres import PostgresStartFailed
from anvil_durability.drive_calls import START_TIMEOUT_SECONDS
from anvil_durability.export.source import ExportFailed
from anvil_durability.maintenance.scratch import copy_database, make_scratch
from anvil_durability.node_state.record import REPLICATED
from anvil_durability.node_state.survey import StorageSurvey, survey_storage
from anvil_durability.storage_layout import StorageLayout


@dataclass(frozen=True, slots=True)
class FoundCopy:
    place: Path
    """The directory of the database or mirror."""
    mirror: MirrorDirectory | None = None
    end: WalEnd = WalEnd()  # noqa: RUF009 - a tuple is immutable
    doubt: str = ""
    """The reason why the copy may lack acknowledged writes, if there is one."""


def survey_nodes(paths: Sequence[Path]) -> list[StorageSurvey]:
    """Group the stores by their node. Raises `StorageError`."""
    owners, groups = survey_storage(paths, START_TIMEOUT_SECONDS).owners, defaultdict(list)
    for path in paths:
        groups[owners.get(path)].append(path)
    if len(groups) == 2 and None in groups:  # The first release recorded the node only on its primary store.
        return [survey_storage(paths, START_TIMEOUT_SECONDS)]
    return [survey_storage(group, START_TIMEOUT_SECONDS) for group in groups.values()]


def find_copies(nodes: Sequence[StorageSurvey]) -> list[FoundCopy]:
    """Return the copies of the database, best first. Raises `ExportFailed`, `StorageError` or OSError."""
    if members := [node for node in nodes if node.record and node.record.cluster == REPLICATED and node.primary]:
        return _copies_of_cluster([(StorageLayout(node.primary), node.paths) for node in members if node.primary])
    found = [copies for node in nodes if (copies := list(_copies_of_node(node)))]
    if len(found) > 1:
        raise ExportFailed(f"{found[0][0].place} and {found[1][0].place} belong to different deployments. Give one.")
    return found[0] if found else []


def duplicate_best(copies: Sequence[FoundCopy], scratch: Path, notify: Callable[[str], None]) -> FoundCopy | None:
    """Put the first intact copy into `scratch` and return it. Raises `StorageError` or `EmbeddedPostgresError`."""
    for copy in copies:
        try:
            if copy.mirror is None:
                copy_database(StorageLayout(copy.place.parent), scratch)
            else:
                make_scratch(scratch, copy.place)
                restore_mirror(copy.mirror, copy.end, StorageLayout(scratch).postgres)
        except (MirrorDamaged, PostgresStartFailed, psycopg.Error, OSError) as error:
            notify(f"the database in {copy.place} cannot be used: {' '.join(str(error).split())}")
        else:
            return copy
    return None


def _copies_of_node(node: StorageSurvey) -> Iterator[FoundCopy]:
    has_all = node.record is None or node.has_quorum
    doubt = "" if has_all else "Too few of the node's drives were given to know that no other has a newer database."
    if node.primary is not None and StorageLayout(node.primary).control_file.exists():
        yield FoundCopy(StorageLayout(node.primary).postgres, doubt=doubt)
    mirrors = []
    for mirror in node.current_mirrors:
        with suppress(MirrorDamaged, OSError):
            point = max(restore_points(mirror), key=lambda each: each.end)
            end = DatabaseCopy.ending_at(wal.segments_in(mirror.wal), point.end, mirror).end
            mirrors.append(FoundCopy(mirror.path, mirror, end, doubt if point.is_complete else "Its WAL is damaged."))
    yield from sorted(mirrors, key=lambda each: each.end, reverse=True)


def _copies_of_cluster(members: Sequence[tuple[StorageLayout, Sequence[Path]]]) -> list[FoundCopy]:
    """Return the copies of the newest generation. Any majority of the database nodes has every acknowledged write."""
    records = [require_membership(layout) for layout, _ in members]
    if len({record.cluster_id for record in records}) > 1:
        raise ExportFailed("The drives belong to different clusters. Give those of one.")
    generation = max(DatabaseState.load(layout).generation for layout, _ in members)
    current = [member for member in members if DatabaseState.load(member[0]).generation == generation]
    found = [(layout, copy) for layout, stores in current if (copy := newest_copy(layout, stores))]
    found.sort(key=lambda each: each[1].end, reverse=True)
    hosts = max(len(require_membership(layout).database_members) for layout, _ in current)
    copies = []
    for position, (layout, copy) in enumerate(found):
        has_majority = len(found) - position > hosts // 2 or (len(found) > hosts // 2 and copy.end == found[0][1].end)
        doubt = (
            ""
            if has_majority
            else f"Of the {hosts} database nodes, those whose copies are missing may have a newer one."
        )
        copies.append(FoundCopy(copy.mirror.path if copy.mirror else layout.postgres, copy.mirror, copy.end, doubt))
    return copies
