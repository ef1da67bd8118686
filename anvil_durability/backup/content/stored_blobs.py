"""Compares a backup's blob list with the files in the target, and marks damaged files.

A mark is an empty file next to the damaged one. It lets `anvil backup verify`, which needs no cluster, record which
blobs the next backup must copy again.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from anvil_durability.backup.content.blob_files import OVERHEAD_BYTES, PARTIAL_SUFFIX
from anvil_durability.backup.manifest import BLOBS, ManifestFile, blob_file
from anvil_durability.backup.targets.base import BackupTarget, write_file
from anvil_durability.backup.targets.packed_files import lines, read_unpacked

DAMAGE_MARK: Final = ".damaged"
_SUFFIXES: Final = "|".join(map(re.escape, (DAMAGE_MARK, PARTIAL_SUFFIX)))
_NAME: Final = re.compile(rf"{BLOBS}/[0-9a-f]{{6}}/([0-9a-f-]{{36}})(?:{_SUFFIXES})?")


class StoredBlob(NamedTuple):
    id: str
    modified: float | None
    """The file's modification time, or None if the file is missing."""
    is_damaged: bool
    """Whether the file is marked as damaged or has the wrong length."""
    size: int = 0
    """The length of the blob's content."""
    is_archived: bool = False

    @property
    def is_usable(self) -> bool:
        return self.modified is not None and not self.is_damaged and not self.is_archived


def blob_id_of(name: str) -> str | None:
    """Return the blob that a content file, a partial file or a mark belongs to, or None for any other file."""
    found = _NAME.fullmatch(name)
    return found[1] if found and name.startswith(blob_file(found[1])) else None


def listed_blobs(target: BackupTarget, listed: ManifestFile) -> Iterator[tuple[str, int]]:
    """Yield the id and the content length of each blob of a backup, ordered by id."""
    for line in lines(read_unpacked(target, listed, None)):
        blob_id, size = line.decode().split("\t")
        yield blob_id, int(size)


def stored_blobs(target: BackupTarget, listed: ManifestFile) -> Iterator[StoredBlob]:
    """Yield the state of each listed blob's file."""
    return find_files(target, listed_blobs(target, listed))


def find_files(target: BackupTarget, blobs: Iterable[tuple[str, int]]) -> Iterator[StoredBlob]:
    """Yield the state of the files of distinct, ordered blobs, in a single pass over them and the target."""
    entries = target.entries(BLOBS)
    entry = next(entries, None)
    for blob_id, size in blobs:
        name, modified, is_damaged, is_archived = blob_file(blob_id), None, False, False
        while entry is not None and entry.name <= name + DAMAGE_MARK:
            if entry.name == name:
                modified, is_damaged = entry.modified, entry.size != size + OVERHEAD_BYTES
                is_archived = entry.is_archived
            is_damaged |= entry.name == name + DAMAGE_MARK
            entry = next(entries, None)
        yield StoredBlob(blob_id, modified, is_damaged, size, is_archived)


def mark_damaged(target: BackupTarget, blob_id: str) -> None:
    write_file(target, blob_file(blob_id) + DAMAGE_MARK, b"")


def remove_mark(target: BackupTarget, blob_id: str) -> None:
    target.remove(blob_file(blob_id) + DAMAGE_MARK)
