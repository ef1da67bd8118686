"""The files of one mirror: `mirror/<id>/` in a store, with base backups and the WAL that was written since.

A base backup is the tar stream of `pg_basebackup`. Its file name holds the WAL position at which it starts and the
checksum of the stream, so a single rename publishes both.

The checksum is our own, because `pg_verifybackup` needs a manifest, which existing mirrors lack.
"""

from __future__ import annotations

import contextlib
import io
import os
import re
import secrets
import shutil
import tarfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO

import xxhash

from anvil_durability.databases import wal
from anvil_durability.durable_files import write_private
from dataplane.runtime.failpoints import hit
from dataplane.shards.store.durable_directory import sync_directory, sync_name

MIRROR_DIRECTORY = "mirror"
_CHUNK_BYTES = 1 << 20
_SYNC_EVERY_BYTES = 16 << 20
"""The number of bytes of a base backup to write between syncs.

Commits sync to the same drive, and must not queue behind gigabytes of backup data.
"""
_BASE_NAME = re.compile(r"base-([0-9A-F]{16})-([0-9a-f]{32})\.tar")
_LINEAGE = "lineage"
_UNFINISHED = "base.unfinished"


class MirrorDamaged(Exception):
    """The database cannot be restored from a mirror. The message identifies the damaged files."""


@dataclass(frozen=True, slots=True, order=True)
class BaseBackup:
    start: int
    """The WAL position at which replay must start."""
    path: Path
    checksum: str

    def verify(self) -> None:
        """Verify the file's checksum. Raise `MirrorDamaged` on a mismatch, or OSError if it cannot be read."""
        digest = xxhash.xxh3_128()
        with self.path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)  # Read from the drive, not the page cache.
            for chunk in _chunks(file.read):
                digest.update(chunk)
        if digest.hexdigest() != self.checksum:
            raise MirrorDamaged(f"the base backup {self.path.name} does not match its checksum")

    def major_version(self) -> int | None:
        """Return the version of PostgreSQL that wrote the backup, or None if it is unreadable. Raises OSError."""
        with contextlib.suppress(tarfile.TarError, ValueError), tarfile.open(self.path, "r:") as archive:
            for member in archive:
                if member.name.endswith("PG_VERSION") and (file := archive.extractfile(member)) is not None:
                    return int(file.read(16))
        return None

    def extract(self, target: Path) -> None:
        """Unpack the backup, which must have been verified, into an empty directory. Raises OSError."""
        with tarfile.open(self.path) as archive:
            for member in archive:
                path = target / member.name
                if not path.resolve().is_relative_to(target.resolve()):
                    raise MirrorDamaged(f"the base backup {self.path.name} names the file {member.name!r}")
                if member.isdir():
                    path.mkdir(mode=0o700, parents=True, exist_ok=True)
                elif (source := archive.extractfile(member)) is not None:
                    with _create_private(path) as file:
                        shutil.copyfileobj(source, file, _CHUNK_BYTES)


@dataclass(frozen=True, slots=True)
class MirrorDirectory:
    """The directory of one mirror in a store. All methods may block on the drive and raise OSError."""

    store: Path
    id: str
    """A random id, which prevents an older mirror on a reattached drive from being mistaken for this one."""

    @classmethod
    def new(cls, store: Path) -> MirrorDirectory:
        return cls(store, secrets.token_hex(8))

    @classmethod
    def all_in(cls, store: Path) -> list[MirrorDirectory]:
        try:
            return [cls(store, name) for name in sorted(os.listdir(store / MIRROR_DIRECTORY))]
        except FileNotFoundError:
            return []

    @property
    def path(self) -> Path:
        return self.store / MIRROR_DIRECTORY / self.id

    @property
    def wal(self) -> Path:
        return self.path / "wal"

    @property
    def checked_marker(self) -> Path:
        """The marker file whose modification time records the last scrub."""
        return self.path / "checked"

    def create(self) -> None:
        """Create the mirror's directories. The store is never created, as its absence indicates an unmounted drive."""
        for directory in (self.path.parent, self.path, self.wal):
            directory.mkdir(mode=0o700, exist_ok=True)
            sync_directory(directory.parent)

    def delete(self) -> None:
        if self.path.exists():
            shutil.rmtree(self.path)

    def lineage(self) -> str:
        """Return the cluster and generation of a replicated database's mirror, or "" for any other mirror."""
        try:
            return (self.path / _LINEAGE).read_text(errors="replace")
        except FileNotFoundError, NotADirectoryError:
            return ""

    def write_lineage(self, lineage: str) -> None:
        write_private(self.path / _LINEAGE, lineage.encode())

    def sync_wal(self) -> None:
        for path in self.wal.glob(f"*{wal.PARTIAL_SUFFIX}"):
            with path.open("rb") as file:
                os.fdatasync(file.fileno())

    def size_bytes(self) -> int:
        sizes = (_size_of(path) for directory in (self.path, self.wal) for path in directory.iterdir())
        return sum(sizes)

    def base_backups(self) -> list[BaseBackup]:
        """Return the complete base backups, newest first."""
        matches = (_BASE_NAME.fullmatch(name) for name in os.listdir(self.path))
        found = (BaseBackup(int(match[1], 16), self.path / match[0], match[2]) for match in matches if match)
        return sorted(found, reverse=True)

    def write_base_backup(self, read: Callable[[int], bytes], confirm: Callable[[], None]) -> BaseBackup:
        """Store the tar stream that `read` returns. It is published only if `confirm` raises nothing at its end."""
        unfinished, digest, label = self.path / _UNFINISHED, xxhash.xxh3_128(), b""
        try:
            with _create_private(unfinished) as file:
                for number, chunk in enumerate(_chunks(read), 1):
                    label = label or chunk
                    digest.update(chunk)
                    file.write(chunk)
                    hit("mirror.base_backup_writing")
                    if number % (_SYNC_EVERY_BYTES // _CHUNK_BYTES) == 0:
                        _sync(file)
                _sync(file)
            confirm()
            start = _start_position(label)
            base = BaseBackup(start, self.path / f"base-{start:016X}-{digest.hexdigest()}.tar", digest.hexdigest())
            unfinished.rename(base.path)
        finally:
            unfinished.unlink(missing_ok=True)
        sync_name(base.path)
        self.checked_marker.touch()
        hit("mirror.base_backup_written")
        return base

    def prune(self, base: BaseBackup) -> None:
        """Delete the base backups and the WAL that are older than `base`."""
        for older in self.base_backups():
            if older.start < base.start:
                older.path.unlink()
        sync_directory(self.path)
        for number, path in wal.segments_in(self.wal).items():
            if number < base.start // wal.SEGMENT_BYTES:
                path.unlink()

    def prepare_for_receiver(self) -> None:
        """Remove a segment whose creation was interrupted, because `pg_receivewal` refuses to continue it."""
        for name in os.listdir(self.wal):
            if name.endswith(wal.PARTIAL_SUFFIX) and wal.is_unpadded(self.wal / name):
                (self.wal / name).unlink()

    def received_end(self) -> int:
        """Return the end of the received WAL, based on the last two segments, or 0 if it cannot be determined."""
        segments = wal.segments_in(self.wal)
        starts = (number * wal.SEGMENT_BYTES for number in sorted(segments, reverse=True)[:2])
        return next((end for start in starts if (end := wal.valid_end(segments, start))), 0)


def _chunks(read: Callable[[int], bytes]) -> Iterator[bytes]:
    while chunk := read(_CHUNK_BYTES):
        yield chunk


def _create_private(path: Path) -> BinaryIO:
    return open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_NOFOLLOW, 0o600), "wb")


def _sync(file: BinaryIO) -> None:
    file.flush()
    os.fsync(file.fileno())
    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def _size_of(path: Path) -> int:
    try:
        return path.stat().st_size
    except FileNotFoundError:
        return 0


def _start_position(first_chunk: bytes) -> int:
    """Return the start position from `backup_label`, which is the first member of the stream."""
    with tarfile.open(fileobj=io.BytesIO(first_chunk), mode="r|") as archive:
        member = archive.next()
        label = archive.extractfile(member) if member is not None and member.name == "backup_label" else None
        found = re.match(rb"START WAL LOCATION: (\S+)", label.read()) if label is not None else None
    if found is None:
        raise MirrorDamaged("the base backup does not begin with its backup_label")
    return wal.parse_position(found[1].decode())
