"""The child process of `anvil.client.PersonalDB`, which runs one operation of the engine.

It reads one JSON request from standard input, and writes `{"result": ...}` or `{"error": ...}` to standard output. Both
sides are always of the same version.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from anvil.personaldb.engine.arguments import existing_file, open_group, parse_restore_point, shared_file
from anvil.personaldb.engine.conflict_list import StoredConflict, clear_conflicts, list_conflicts
from anvil.personaldb.engine.conflicts import ConflictPolicy, conflict_fields
from anvil.personaldb.engine.declarations import Declarations
from anvil.personaldb.engine.entry_log import read_log
from anvil.personaldb.engine.errors import SyncError
from anvil.personaldb.engine.reference_list import list_references
from anvil.personaldb.engine.sync import SharedFile, SyncReport
from anvil.personaldb.engine.verify import verify
from anvil.s3.errors import CommandFailed, S3ResponseError


class _Operations:
    """Each method serves the method of the same name in `PersonalDB`."""

    def __init__(self, path: Path, group: str) -> None:
        self._path = path
        self._group = group

    def create(self, **declared: Any) -> dict[str, Any]:
        return _report(self._open(existing_file(self._path), **declared).create())

    def sync(self, keep: str, **declared: Any) -> dict[str, Any]:
        return _report(self._open(self._path, **declared).sync(ConflictPolicy(keep)))

    def restore(self, at: str, to: str, **declared: Any) -> int:
        file, moment = self._open(shared_file(self._path), **declared), parse_restore_point(at)
        return file.restore_to_file(moment, Path(to)) if to else file.restore(moment).index

    def repair(self) -> dict[str, Any]:
        result = self._open(shared_file(self._path)).repair()
        return {
            "checked": result.checked,
            "repaired": result.repaired,
            "unavailable": result.unavailable,
            "conflicts": [conflict_fields(conflict) for conflict in result.conflicts],
        }

    def log(self, limit: int) -> list[dict[str, Any]]:
        return list(read_log(shared_file(self._path), limit))

    def verify(self) -> list[str]:
        return list(verify(shared_file(self._path)).faults)

    def conflicts(self) -> list[dict[str, Any]]:
        return _stored(list_conflicts(shared_file(self._path)))

    def clear_conflicts(self, ids: list[int]) -> list[dict[str, Any]]:
        return _stored(clear_conflicts(shared_file(self._path), ids))

    def references(self) -> list[dict[str, Any]]:
        return list_references(shared_file(self._path))

    def _open(self, path: Path, **declared: Any) -> SharedFile:
        return SharedFile(path, open_group(path, self._group), Declarations(**declared))


def main() -> None:
    request = json.load(sys.stdin)
    operation = getattr(_Operations(Path(request["path"]), request["group"]), request["operation"])
    try:
        reply = {"result": operation(**request["arguments"])}
    except (SyncError, CommandFailed, OSError) as error:
        reply = {"error": _error(error)}
    sys.stdout.write(json.dumps(reply))


def _report(report: SyncReport) -> dict[str, Any]:
    return {
        "received": report.received,
        "sent_bytes": report.sent_bytes,
        "index": report.index,
        "conflicts": [conflict_fields(conflict) for conflict in report.conflicts],
        "kept_conflicts": report.kept_conflicts,
    }


def _stored(conflicts: Iterable[StoredConflict]) -> list[dict[str, Any]]:
    return [{"id": stored.id, "entry": stored.entry, **conflict_fields(stored.conflict)} for stored in conflicts]


def _error(error: Exception) -> dict[str, Any]:
    """Describe an error by the classes of itself and its causes, and by the node's reply if there was one."""
    chain: list[BaseException] = [error]
    while chain[-1].__cause__ is not None:
        chain.append(chain[-1].__cause__)
    refusal = next((each for each in chain if isinstance(each, S3ResponseError)), None)
    return {
        "message": str(error),
        "classes": [type(each).__name__ for each in chain],
        "code": refusal.code if refusal else "",
        "status": refusal.http_status if refusal else 0,
    }
