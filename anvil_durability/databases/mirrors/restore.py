"""Rebuilds a database directory from a mirror: unpack the base backup, add the WAL, let PostgreSQL replay it."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

import psycopg

from anvil_durability.child_process import unprivileged_account
from anvil_durability.databases import wal
from anvil_durability.databases.inventory import forget_restore
from anvil_durability.databases.mirrors.directory import BaseBackup, MirrorDamaged, MirrorDirectory
from anvil_durability.databases.postgres import EmbeddedPostgres
from anvil_durability.file_access import make_tree_private
from dataplane.runtime.failpoints import hit

_SLACK_BYTES = 64 << 20
"""The space reserved for the first checkpoint and the next WAL segments."""


@dataclass(frozen=True, slots=True)
class RestorePoint:
    """The state that one base backup of a mirror can be replayed to."""

    mirror: MirrorDirectory
    base: BaseBackup
    end: int
    """The WAL position after the last intact record."""
    is_complete: bool
    """Whether the WAL ends cleanly. If damage truncates it, the commits after `end` would be lost."""
    size_bytes: int
    """The free space that restoring it needs."""


def restore_points(mirror: MirrorDirectory) -> list[RestorePoint]:
    """Validate the mirror's WAL and return a point for each base backup. Raises `MirrorDamaged` or OSError."""
    segments, points = wal.segments_in(mirror.wal), []
    for base in mirror.base_backups():
        if end := wal.valid_end(segments, base.start):
            size_bytes = base.path.stat().st_size + end - base.start + _SLACK_BYTES
            points.append(RestorePoint(mirror, base, end, wal.is_clean_end(segments, end), size_bytes))
    if not points:
        raise MirrorDamaged("it has no base backup with intact WAL")
    return points


def restore(
    point: RestorePoint, directory: Path, settings: Mapping[str, str], prepare: Callable[[Path], None] = lambda _: None
) -> None:
    """Restore `point` into `directory` as a cleanly stopped server, without modifying the mirror.

    `prepare` is called with the unpacked data directory before the replay.

    On failure, remove the directory and raise `MirrorDamaged`, `EmbeddedPostgresError`, psycopg.Error or OSError.
    """
    shutil.rmtree(directory, ignore_errors=True)
    try:
        directory.mkdir(mode=0o700)
        _unpack(point, directory / "data")
        prepare(directory / "data")
        hit("recovery.unpacked")
        _replay(point, directory, settings)
        forget_restore(directory / "data")
    except BaseException:
        shutil.rmtree(directory, ignore_errors=True)
        raise


def _unpack(point: RestorePoint, data: Path) -> None:
    """Extract the base backup and copy the WAL. No sync is needed, as PostgreSQL syncs the directory before replay."""
    data.mkdir(mode=0o700)
    point.base.extract(data)
    for number, segment in wal.segments_in(point.mirror.wal).items():
        if number >= point.base.start // wal.SEGMENT_BYTES:
            shutil.copy(segment, data / "pg_wal" / segment.name.removesuffix(wal.PARTIAL_SUFFIX))
    for path in point.mirror.wal.iterdir():  # `glob` would hide an I/O error.
        if path.suffix == ".history":  # A database that was once replicated has one.
            shutil.copy(path, data / "pg_wal")
    make_tree_private(data, unprivileged_account())


def _replay(point: RestorePoint, directory: Path, settings: Mapping[str, str]) -> None:
    server = EmbeddedPostgres(directory, settings=settings)
    server.start()
    try:
        with psycopg.connect(server.url("postgres"), autocommit=True) as connection:
            [(replayed,)] = connection.execute("SELECT coalesce(pg_last_wal_replay_lsn(), '0/0')::text")
    finally:
        server.stop()
    if wal.parse_position(replayed) < point.end:
        raise MirrorDamaged(f"the replay ended at {replayed} instead of {wal.format_position(point.end)}")
