"""Coordinates a major upgrade between the database nodes. See docs/design/decisions.md.

A node whose programs do not match its copy is *on hold*: its agent answers queries, but runs no database. The command
converts the newest copy while all other database nodes are on hold. Before it commits, it *fences* them, which keeps
them on hold with any programs until the next generation of the database replaces their copies.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from anvil_durability.cluster.database.command_access import known_hosts, run_query
from anvil_durability.cluster.database.copies import WalEnd, newest_copy
from anvil_durability.cluster.database.routing.tunnel import Query
from anvil_durability.cluster.database.state import DatabaseState, PendingStep
from anvil_durability.cluster.membership import ClusterError, require_membership
from anvil_durability.databases.binaries import (
    UPGRADE_MANUAL,
    EmbeddedPostgresError,
    describe_mismatch,
    find_old_binaries,
    select_binaries,
    selected_version,
)
from anvil_durability.databases.postgres import data_version
from anvil_durability.durable_files import write_private
from anvil_durability.storage_layout import StorageLayout

logger = logging.getLogger("anvil_durability.maintenance.cluster_upgrade")

_CHECK, _FENCE = "upgrade-check-1", "upgrade-fence-1"
_FENCED = (
    "An upgrade of PostgreSQL has taken this copy out of use. Finish `anvil database upgrade` on the node where it "
    "began, and start that node."
)


def hold_if_needed(
    layout: StorageLayout, stores: Sequence[Path], old_binaries: Path | None
) -> tuple[str, dict[str, Query]]:
    """Return the reason why this agent must not run the database, if there is one, and the queries of an upgrade.

    An agent on hold switches to the programs that can read its copy.
    """
    try:
        version, target = data_version(layout.postgres), selected_version()
    except EmbeddedPostgresError, OSError:
        return "", {}  # The agent reports unusable programs, and replaces an unreadable copy.
    is_fenced = _fence_file(layout).exists()
    if version is None or (version == target and not is_fenced):
        return "", {}
    reason = _FENCED if is_fenced else describe_mismatch(layout.postgres / "data", version)
    logger.warning("This node does not run its copy of the database", extra={"reason": reason})
    name, problem = require_membership(layout).node.name, ""
    try:
        if version != target:
            select_binaries(find_old_binaries(version, old_binaries))
    except EmbeddedPostgresError as error:
        problem = str(error)

    def check() -> Iterator[object]:
        copy = None if problem else newest_copy(layout, stores)
        yield {"name": name, "target": target, "problem": problem, "end": copy and copy.end}

    def fence() -> Iterator[object]:
        write_private(_fence_file(layout), b"", inherit_owner=True)
        yield from check()

    return f"{reason} {problem}".rstrip(), {_CHECK: check, _FENCE: fence}


def own_end(layout: StorageLayout, stores: Sequence[Path]) -> WalEnd:
    """Return the end of the WAL in this node's database. The old programs must be selected. Raises `ClusterError`."""
    copy = newest_copy(layout, stores)
    if copy is None or copy.mirror is not None:
        raise ClusterError(
            f"The copy in {layout.postgres} is damaged or behind its mirror. Start the cluster with the old programs, "
            "and upgrade when `anvil cluster status` reports no problems."
        )
    return copy.end


def require_newest(layout: StorageLayout, end: WalEnd, *, fence: bool = False) -> None:
    """Raise `ClusterError` unless all other database nodes are on hold and have no WAL after `end`."""
    others, target = known_hosts(layout) - {require_membership(layout).node}, selected_version()
    answers: list[dict[str, Any]] = []
    if silent := others - run_query(layout, others, _FENCE if fence else _CHECK, answers.append):
        raise ClusterError(
            f"These database nodes are not waiting for the upgrade: {', '.join(sorted(each.name for each in silent))}. "
            f"Restart them with the programs of PostgreSQL {target}, and repeat the command. See {UPGRADE_MANUAL}."
        )
    for answer in answers:
        if answer["target"] != target:
            raise ClusterError(
                f"{answer['name']} has the programs of PostgreSQL {answer['target']}. Restart it with version {target}."
            )
        if answer["end"] is None:
            advice = answer["problem"] or "Start the cluster with the old programs, so that the copy is replaced."
            raise ClusterError(f"{answer['name']} cannot read its copy of the database. {advice}")
    best, name = max(((WalEnd(*answer["end"]), answer["name"]) for answer in answers), default=(end, ""))
    if best > end:
        raise ClusterError(
            f"The newest copy of the database is on {name}. Start this node, stop {name}, and run "
            "`anvil database upgrade` there."
        )


def begin_generation(layout: StorageLayout) -> None:
    """Make the next start continue from this node's copy. The other nodes keep their roles, and copy it again."""
    node = require_membership(layout).node
    DatabaseState.load(layout).restarted(node, PendingStep.DETACH, time.time()).save(layout)


def _fence_file(layout: StorageLayout) -> Path:
    return layout.postgres / f"fenced-{DatabaseState.load(layout).generation}"
