"""The result of IMPORT_MINIO as a file in every store, for a start or an export that has no database yet."""

from __future__ import annotations

import json
import time
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Final

from anvil_cli.minio_volume.activity import last_activity
from anvil_durability.drive_calls import START_TIMEOUT_SECONDS, call_on_drives
from anvil_durability.durable_files import write_private
from anvil_durability.storage_layout import StorageError

_FORMAT: Final = 1
_FILE: Final = "minio-import.json"
_FINISHED_FILE: Final = "minio-import.finished"
"""The file of release 0.3.0, which holds only the latest activity."""

RECORD_LOST: Final = (
    "This volume was imported before, but the record of that import is lost. Importing again would bring back the "
    "objects, buckets and keys that have since been deleted at Anvil. If you want that, run `anvil import minio DIR "
    "--restore-missing` while the node runs"
)


@dataclass(frozen=True, slots=True)
class ImportMarker:
    activities: Sequence[int]
    """MinIO's last activity on each drive before the import."""
    source: str = ""
    target: str = ""
    """The creation time of the tenant that has the record, or "" if release 0.3.0 wrote the marker."""
    problem: str = ""
    """Why the import is incomplete, unless that was accepted."""
    written_nanoseconds: int = 0
    locks_root: bool = False
    """Whether MinIO had `root_access=off`."""

    def is_current(self, activities: Sequence[int]) -> bool:
        """Return whether MinIO has not run since. An earlier time is a change too, because clocks can be wrong."""
        if not self.target:
            return max(activities, default=0) <= max(self.activities)
        return set(activities) <= set(self.activities)


def read_activities(volumes: Sequence[Path]) -> list[int]:
    found = call_on_drives(volumes, lambda path: last_activity([path]), START_TIMEOUT_SECONDS)
    return [each for each in found.values() if isinstance(each, int) and each]


def read_marker(stores: Sequence[Path]) -> ImportMarker | None:
    """Return the newest marker, or None if no import has finished."""
    found = call_on_drives(stores, _read, START_TIMEOUT_SECONDS).values()
    markers = [each for each in found if isinstance(each, ImportMarker)]
    return max(markers, key=lambda each: each.written_nanoseconds, default=None)


def write_marker(stores: Sequence[Path], marker: ImportMarker) -> None:
    """Raises `StorageError` if no store can be written."""
    fields = {"format": _FORMAT, **asdict(replace(marker, written_nanoseconds=time.time_ns()))}

    def write(store: Path) -> None:
        write_private(store / _FILE, json.dumps(fields).encode(), inherit_owner=True)
        write_private(store / _FINISHED_FILE, b"%d\n" % max(marker.activities, default=0), inherit_owner=True)

    results = call_on_drives(stores, write, START_TIMEOUT_SECONDS)
    if all(results.values()):
        raise StorageError(f"The end of the import cannot be recorded: {results[stores[0]]}.")


def _read(store: Path) -> ImportMarker | None:
    try:
        latest = int((store / _FINISHED_FILE).read_bytes())
    except ValueError:
        return None
    try:
        fields = json.loads((store / _FILE).read_bytes())
        if fields.pop("format") == _FORMAT and max(fields["activities"], default=0) == latest:
            return ImportMarker(**fields)
    except FileNotFoundError, ValueError, KeyError, TypeError:
        pass
    return ImportMarker([latest], written_nanoseconds=latest)
