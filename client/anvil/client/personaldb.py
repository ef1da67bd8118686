"""The Python API for syncing a SQLite file that several devices share."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime
from os import PathLike, fspath
from typing import Any, Literal

from anvil.client.connection.personaldb_process import run_operation
from anvil.client.errors import DataLoss, InvalidArgument

FlagValues = str | Iterable[str] | Mapping[str, str]
"""The values of a repeatable flag of `anvil personaldb`. A mapping stands for `KEY=VALUE` pairs."""


@dataclass(frozen=True, slots=True)
class Synced:
    received: int
    """The number of entries that came from other devices."""
    sent_bytes: int
    index: int
    """The last entry of the group's history."""
    conflicts: tuple[dict[str, Any], ...]
    """The new conflicts, with `table`, `key`, `column`, `what`, `kept`, `dropped`, `dropped_sql` and `new_key`."""
    kept_conflicts: int = 0
    """The number of conflicts that `PersonalDB.conflicts` lists, including earlier ones."""


@dataclass(frozen=True, slots=True)
class Repaired:
    checked: int
    """The number of objects that were downloaded and checked."""
    repaired: tuple[int, ...]
    """The entries whose objects were replaced."""
    conflicts: tuple[dict[str, Any], ...]
    """The conflicts of the sync that precedes a new snapshot."""


class PersonalDB:
    """A SQLite file that is synced with other devices through a group in a bucket.

    Requires `pip install 'anvil-store-client[personaldb]'`. It finds the endpoint and the keys as aws-cli does. Each
    call runs in a child process, so the program may keep the file open with `sqlite3`.
    """

    def __init__(self, path: str | PathLike[str], group: str = "") -> None:
        """Use the file at `path`. `group` is `BUCKET/GROUP`, and is optional if the file already belongs to one."""
        self._path = fspath(path)
        self._group = group

    def create(self, *, reference: FlagValues = ()) -> Synced:
        """Create the group with the schema and the rows of the file."""
        if not self._group:
            raise InvalidArgument(f"create needs a group: PersonalDB({self._path!r}, 'BUCKET/GROUP')")
        return _synced(self._run("create", references=_flag_values(reference)))

    def sync(
        self,
        keep: Literal["mine", "theirs"] = "mine",
        *,
        rename: FlagValues = (),
        drop: FlagValues = (),
        fill: FlagValues = (),
        schema: Literal["mine", "theirs"] | None = None,
        reference: FlagValues = (),
        same_rows: FlagValues = (),
        distinct_rows: FlagValues = (),
        edited_rows: FlagValues = (),
        replaced_rows: FlagValues = (),
        counter: FlagValues = (),
        same_value: FlagValues = (),
        allow_deletions: bool = False,
    ) -> Synced:
        """Exchange changes with the group, and create the file if it does not exist.

        `keep` says whose value stays if another device has changed the same one. The other arguments are the flags of
        `anvil personaldb sync`. `DeclarationNeeded` is raised if one of them is required.
        """
        if keep not in ("mine", "theirs"):
            raise InvalidArgument(f"keep = {keep!r}: write 'mine' or 'theirs'")
        if schema not in (None, "mine", "theirs"):
            raise InvalidArgument(f"schema = {schema!r}: write 'mine' or 'theirs'")
        report = self._run(
            "sync",
            keep=keep,
            renames=_flag_values(rename),
            drops=_flag_values(drop),
            fills=_flag_values(fill),
            schema=schema,
            references=_flag_values(reference),
            same_rows=_flag_values(same_rows),
            distinct_rows=_flag_values(distinct_rows),
            edited_rows=_flag_values(edited_rows),
            replaced_rows=_flag_values(replaced_rows),
            counters=_flag_values(counter),
            same_values=_flag_values(same_value),
            allow_deletions=allow_deletions,
        )
        return _synced(report)

    def restore(self, at: int | datetime, to: str | PathLike[str] = "", *, fill: FlagValues = ()) -> int:
        """Change all rows back to what they were at an entry or a time, on every device. A naive time is in UTC.

        With `to`, write that state to a new file instead. Return the last entry that the resulting file contains.
        """
        moment = at.isoformat() if isinstance(at, datetime) else str(at)
        return int(self._run("restore", at=moment, to=fspath(to), fills=_flag_values(fill)))

    def repair(self) -> Repaired:
        """Upload the group's missing or damaged objects again. Raises `DataLoss` if this device lacks one of them."""
        result = self._run("repair")
        if result["unavailable"]:
            raise DataLoss(
                f"{self._path} has no copy of the damaged entries {', '.join(map(str, result['unavailable']))}: run "
                "the repair on a device that has them"
            )
        return Repaired(result["checked"], tuple(result["repaired"]), tuple(result["conflicts"]))

    def log(self, limit: int = 100) -> list[dict[str, Any]]:
        """Return the last entries of the history, oldest first. Works offline."""
        return list(self._run("log", limit=limit))

    def verify(self) -> list[str]:
        """Check the signed history and the agreed rows, and return the faults. Works offline."""
        return list(self._run("verify"))

    def conflicts(self) -> list[dict[str, Any]]:
        """Return the conflicts that have not been cleared, as in `Synced` and with `id` and `entry`. Works offline.

        After an interrupted sync, an `id` may be None until the next sync.
        """
        return list(self._run("conflicts"))

    def clear_conflicts(self, ids: Iterable[int]) -> list[dict[str, Any]]:
        """Delete conflicts and their dropped values for good, and return them. Deletes none if an ID is unknown."""
        wanted = list(ids)
        if not all(isinstance(number, int) for number in wanted):
            raise InvalidArgument(f"ids = {wanted!r}: give the `id` of each conflict, and sync first if one is None")
        return list(self._run("clear_conflicts", ids=wanted))

    def references(self) -> list[dict[str, Any]]:
        """Return the columns that follow renumbered rows, as `table`, `column`, `parent` and `basis`. Works offline."""
        return list(self._run("references"))

    def _run(self, operation: str, **arguments: Any) -> Any:
        return run_operation(self._path, self._group, operation, arguments)


def _flag_values(declared: FlagValues) -> list[str]:
    if isinstance(declared, Mapping):
        return [f"{name}={value}" for name, value in declared.items()]
    return [declared] if isinstance(declared, str) else [str(text) for text in declared]


def _synced(report: dict[str, Any]) -> Synced:
    return Synced(**{**report, "conflicts": tuple(report["conflicts"])})
