"""Recognizes a partial copy of a stopped database from its files alone.

PostgreSQL starts without a table's file, and takes a truncated table or WAL for a shorter one. A stopped database
therefore has an inventory of its files. The inventory is valid only for the `pg_control` that it was written with,
because a server that another program starts does not remove it.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import struct
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

from anvil_durability.databases import wal
from anvil_durability.drive_calls import call_on_drive
from anvil_durability.durable_files import sync_file_system, write_private
from dataplane.shards.store.durable_directory import sync_directory

INVENTORY_FILE = "anvil-inventory.json"
CONTROL_FILE = "global/pg_control"
CONTENT_DIRECTORIES = ("base", "global", "pg_xact", "pg_multixact")
COPY_ADVICE = "If the store was copied, stop the original node and copy all of it again. Otherwise, restore a backup."
_RESET_WAL = "run `pg_resetwal -f {}` as its owner, which can leave tables inconsistent"
_FORMAT = 1
_TRANSIENT_NAMES = ("pg_internal.init", "pgsql_tmp")
_CONTROL_HEADER = struct.Struct("=Q8xi12xQQI")
"""The fields of PostgreSQL's `ControlFileData` that `_Control` holds after its digest, in the same order."""
_WAL_PAGE_ADDRESS = struct.Struct("=8xQ")
_SHUT_DOWN = 1
_CRASHED = (3, 6)
"""The states of a primary that was killed during its shutdown, or while it ran."""


class PartialCopy(Exception):
    """Files of a stopped database are missing or truncated. The message names one."""

    def __init__(self, message: str, salvage: str = f"delete postgres/data/{INVENTORY_FILE} in the store") -> None:
        super().__init__(message)
        self.salvage = salvage
        """The step after which the server starts with what is left."""


class _Control(NamedTuple):
    digest: str
    system_identifier: int
    state: int
    checkpoint: int
    redo: int
    """The WAL position at which recovery begins. It precedes `checkpoint` by all that was written during that."""
    timeline: int


def record_inventory(directory: Path) -> None:
    """List the files of a server that has just stopped. On a full or failed drive, it stays without an inventory."""
    with contextlib.suppress(OSError):
        call_on_drive(directory / "data", _write_inventory)


def forget_restore(data: Path) -> None:
    """Remove the WAL beyond the end of a restored, stopped server, so that later starts can check it for gaps."""
    control = _read_control(data)
    if control.state != _SHUT_DOWN:
        return
    last = (control.checkpoint + wal.PAGE_BYTES) // wal.SEGMENT_BYTES  # The record can continue in the next segment.
    for number, path in wal.segments_in(data / "pg_wal").items():
        if number > last:
            path.unlink()
    sync_directory(data / "pg_wal")
    (data / "backup_label.old").unlink(missing_ok=True)


def check_stopped_files(data: Path) -> list[str] | None:
    """Return the missing files that were empty, or None if there is no valid inventory. Nothing is changed.

    Raises `PartialCopy` if any content is missing, or OSError.
    """
    control = _read_control(data)
    expected = _read_inventory(data, control)
    if control.state in (_SHUT_DOWN, *_CRASHED) and not (data / "backup_label").exists():
        _require_checkpoint(data / "pg_wal", control)
    if expected is None:
        if control.state in _CRASHED and _has_linear_history(data, control):
            _check_wal(data / "pg_wal", control)
        return None
    found = _file_sizes(data, (*CONTENT_DIRECTORIES, "pg_wal"))
    if short := [name for name, size in expected.items() if found.get(name, 0) < size]:
        name, others = min(short), f", and {len(short) - 1} more are missing or truncated" if len(short) > 1 else ""
        state = f"has {found[name]} of its {expected[name]} bytes" if name in found else "is missing"
        raise PartialCopy(f"the file {data / name} {state}{others}")
    return sorted(expected.keys() - found.keys())


def _write_inventory(data: Path) -> None:
    if (data / "postmaster.pid").exists():
        return
    control, sizes = _read_control(data), _file_sizes(data, CONTENT_DIRECTORIES)
    if control.state != _SHUT_DOWN:
        # A standby or an immediate shutdown writes no checkpoint. Commits may then be only in the WAL, and a power
        # failure could still shorten the files, which would make an intact database look like a partial copy.
        segments = _written_segments(data / "pg_wal", control.redo // wal.SEGMENT_BYTES)
        sizes |= {f"pg_wal/{path.name}": path.stat().st_size for path in segments.values()}
        sync_file_system(data)
        sync_file_system(data / "pg_wal")
    if not (data / "postmaster.pid").exists():  # On a slow drive, this call can outlast the next start.
        position = {"system": control.system_identifier, "checkpoint": control.checkpoint}
        inventory = {"format": _FORMAT, "control": control.digest, **position, "sizes": sizes}
        write_private(data / INVENTORY_FILE, json.dumps(inventory).encode(), inherit_owner=True)


def _read_inventory(data: Path, control: _Control) -> dict[str, int] | None:
    try:
        inventory = json.loads((data / INVENTORY_FILE).read_bytes())
        if inventory["format"] != _FORMAT:
            return None
        if inventory["control"] == control.digest:
            return {name: int(size) for name, size in dict(inventory["sizes"]).items()}
        is_newer = inventory.get("system") == control.system_identifier and inventory["checkpoint"] > control.checkpoint
    except FileNotFoundError:
        return None
    except ValueError, KeyError, TypeError:
        raise PartialCopy(f"{data / INVENTORY_FILE} is truncated or damaged") from None
    if is_newer and _has_linear_history(data, control):
        raise PartialCopy(f"{data / CONTROL_FILE} is older than other files, so two copies have been mixed")
    return None


def _has_linear_history(data: Path, control: _Control) -> bool:
    """Return whether this is a primary that was never rewound or restored, which can leave files of a later state."""
    has_label = any(path.name.startswith("backup_label") for path in data.iterdir())  # `glob` would hide an I/O error.
    return control.state in (_SHUT_DOWN, *_CRASHED) and not has_label


def _require_checkpoint(directory: Path, control: _Control) -> None:
    """Refuse a primary without the WAL segment of its last checkpoint, which it needs even after a clean stop."""
    number, salvage = control.checkpoint // wal.SEGMENT_BYTES, _RESET_WAL.format(directory.parent)
    path = (wal.segments_in(directory) if directory.exists() else {}).get(number)
    if path is None:
        raise PartialCopy(f"the file {directory / wal.segment_name(number, control.timeline)} is missing", salvage)
    if (size := path.stat().st_size) <= control.checkpoint % wal.SEGMENT_BYTES:
        raise PartialCopy(f"the file {path} has {size} of its {wal.SEGMENT_BYTES} bytes", salvage)


def _check_wal(directory: Path, control: _Control) -> None:
    """Refuse a gap or a short segment, at which crash recovery would silently end."""
    segments = wal.segments_in(directory) if directory.exists() else {}
    first = control.redo // wal.SEGMENT_BYTES
    last = max(_written_segments(directory, first), default=first)
    # The segment after the last may have been truncated within its header.
    for number in range(first, last + 2):
        if (path := segments.get(number)) is not None and (size := path.stat().st_size) < wal.SEGMENT_BYTES:
            message = f"the file {path} has {size} of its {wal.SEGMENT_BYTES} bytes"
            salvage = "extend that file with `truncate -s 16M`, and move the later WAL segments away"
        elif path is None and first <= number < last:
            name = wal.segment_name(number, wal.timeline_of(segments[last]))
            message, salvage = f"the file {directory / name} is missing", "move the later WAL segments away"
        else:
            continue
        if (number + (path is not None)) * wal.SEGMENT_BYTES <= control.checkpoint:
            # PostgreSQL does not start without the segment that holds the checkpoint's record.
            salvage = _RESET_WAL.format(directory.parent)
        raise PartialCopy(message, salvage)


def _written_segments(directory: Path, first: int) -> dict[int, Path]:
    """Return the WAL segments from number `first` on, without those that are only kept for reuse."""
    written = {}
    for number, path in (wal.segments_in(directory) if directory.exists() else {}).items():
        if number >= first and _unpack(_WAL_PAGE_ADDRESS, _first_page(path)) == (number * wal.SEGMENT_BYTES,):
            written[number] = path
    return written


def _read_control(data: Path) -> _Control:
    content = _first_page(data / CONTROL_FILE)
    return _Control(hashlib.sha256(content).hexdigest(), *_unpack(_CONTROL_HEADER, content))


def _first_page(path: Path) -> bytes:
    with path.open("rb") as file:
        return file.read(8192)


def _unpack(header: struct.Struct, content: bytes) -> tuple[int, ...]:
    return header.unpack_from(content.ljust(header.size, b"\0"))


def _file_sizes(data: Path, directories: Iterable[str]) -> dict[str, int]:
    sizes, pending = {}, [name for name in directories if (data / name).exists()]
    while pending:
        with os.scandir(data / (folder := pending.pop())) as entries:
            for entry in (each for each in entries if not each.name.startswith(_TRANSIENT_NAMES)):
                if entry.is_dir():
                    pending.append(f"{folder}/{entry.name}")
                else:
                    sizes[f"{folder}/{entry.name}"] = entry.stat().st_size
    return sizes
