"""Reads erasure sets, in which each drive has an object's metadata and one of its shards. One drive is a set too."""

from __future__ import annotations

import io
import os
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from anvil_cli.minio_volume.drives import ErasureSet
from anvil_cli.minio_volume.errors import MOUNT_DRIVES, UnreadableData, describe_failure
from anvil_cli.minio_volume.files import is_absence, open_file, read_document
from anvil_cli.minio_volume.layout import (
    Finding,
    FoundObject,
    ReadableVersion,
    bucket_directories,
    directory_entries,
    walk_folders,
)
from anvil_cli.minio_volume.metadata import DriveEntry, StoredVersion, parse_xl_json, parse_xl_meta
from anvil_cli.minio_volume.quorum import DriveVote, agreeing_votes, common_description, read_quorum
from anvil_cli.minio_volume.shards import ShardPlace, ShardSet

FOLDER_SUFFIX: Final = "__XLDIR__"
"""The end of the directory name of a key that ends in a slash."""
_METADATA_FILES: Final = ("xl.meta", "xl.json")
_SMALL_FILE_BYTES: Final = 256 << 10
_PART_FILE: Final = re.compile(r"part\.[0-9]+")


@dataclass(slots=True)
class _Lookup:
    """The result of reading one directory on all drives."""

    versions: dict[str, ReadableVersion] = field(default_factory=dict)
    leftovers: list[str] = field(default_factory=list)
    """The IDs of versions that most drives do not have, or whose deletion MinIO has yet to finish."""
    data_directories: set[str] = field(default_factory=set)
    problem: str = ""

    def add(self, version: StoredVersion, places: Sequence[ShardPlace]) -> None:
        """Add a version that has a quorum. If several pools have its ID, the latest write counts."""
        if version.is_being_purged:
            self.leftovers.append(version.id)
        elif version.id not in self.versions or self.versions[version.id].stored.order < version.order:
            self.versions[version.id] = ReadableVersion(version, ShardSet(version, places).read)

    def newest_first(self) -> list[ReadableVersion]:
        return sorted(self.versions.values(), key=lambda each: each.stored.order, reverse=True)


class ErasureLayout:
    def __init__(self, sets: Sequence[ErasureSet]) -> None:
        self._sets = sets
        self._drives = [drive for each in sets for drive in each.drives]

    def bucket_names(self) -> list[str]:
        """Return the buckets. An empty directory on a minority of the drives is left from a deleted one."""
        names = bucket_directories(self._drives)
        return [name for name in names if self._is_on_most_drives(name) or any(map(_matters, self.walk(name)))]

    def versions(self, bucket: str, key: str) -> Sequence[ReadableVersion]:
        name = key[:-1] + FOLDER_SUFFIX if key.endswith("/") else key
        found = self._look_up(f"{bucket}/{name}")
        if found.problem:
            raise UnreadableData(found.problem)
        return found.newest_first()

    def walk(self, bucket: str, folder: str = "") -> Iterator[FoundObject | Finding]:
        for number in range(len(self._sets)):
            yield from walk_folders(folder, partial(self._visit, number, bucket))

    def _is_on_most_drives(self, bucket: str) -> bool:
        return 2 * sum(os.path.lexists(f"{drive}/{bucket}") for drive in self._drives) >= len(self._drives)

    def _visit(self, number: int, bucket: str, folder: str) -> Iterator[str | FoundObject | Finding]:
        """Yield the object that a directory of one set stands for, and then its subdirectories."""
        name, drives = folder.removesuffix("/"), self._sets[number].drives
        path, found = f"{bucket}/{name}", _Lookup()
        if is_object := bool(name) and _has_metadata(self._sets[number : number + 1], path):
            found = self._look_up(path)
            if not _has_metadata(self._sets[:number], path):  # The versions of a key may be in several pools.
                yield from _results(name.removesuffix(FOLDER_SUFFIX) + "/" * name.endswith(FOLDER_SUFFIX), found)
        for position, drive in enumerate(drives):
            for entry in directory_entries(f"{drive}/{path}", folder):
                if isinstance(entry, Finding):
                    yield entry
                elif _is_part_of_object(entry, found) or _exists(drives[:position], f"{path}/{entry.name}"):
                    continue
                elif entry.is_dir(follow_symlinks=False):
                    yield f"{folder}{entry.name}/"
                elif not _PART_FILE.fullmatch(entry.name):
                    detail = "it is a plain file, which MinIO does not serve from here; move it away, and upload it"
                    yield Finding(folder + entry.name, detail)
                elif not is_object:
                    yield Finding(name, "no metadata refers to these shards, so MinIO cannot read them either", False)

    def _look_up(self, path: str) -> _Lookup:
        found = _Lookup()
        for each in self._sets:
            _look_up_in(each, path, found)
        return found


def _look_up_in(erasure_set: ErasureSet, path: str, found: _Lookup) -> None:
    votes: dict[str, list[DriveVote]] = {}
    problems, answering = [], set()
    for drive in erasure_set.drives:
        try:
            entries = read_entries(f"{drive}/{path}")
        except (OSError, UnreadableData) as error:
            problems.append(describe_failure(error) if isinstance(error, OSError) else str(error))
            continue
        if drive not in erasure_set.healing:
            answering.add(f"{drive}/{path}")
        for entry in entries:
            stored, shard = entry.version, entry.shard_at(erasure_set.positions[drive])
            found.data_directories.add(stored.data_directory)
            if "free-version" not in stored.internal:  # That only reminds MinIO to delete data from a tier.
                is_inline = stored.internal.get("inline-data") == b"true"
                place = ShardPlace(shard, f"{drive}/{path}", stored.data_directory, entry.inline, is_inline)
                votes.setdefault(stored.id, []).append(DriveVote(stored, place))
    size = erasure_set.size
    if problems and not votes and 2 * len(answering) <= size:
        found.problem = problems[0]
    for version_id, cast in votes.items():
        agreeing = agreeing_votes(cast, size)
        version = common_description(agreeing)
        needed = read_quorum(version, size)
        if len(agreeing) >= needed:
            found.add(version, [vote.place for vote in agreeing])
            continue
        # MinIO acknowledges a write only if a majority has it, and at least as many drives as a read needs.
        possible = size - len(answering - {vote.place.directory for vote in cast})
        if possible < max(needed, size // 2 + 1) and len(cast) + len(problems) < needed:
            found.leftovers.append(version_id)
        else:
            counts = f"needs the same metadata on {needed} drives and has it on {len(agreeing)}"
            found.problem = f"its version {version_id} {counts}; {problems[0] if problems else MOUNT_DRIVES}"


def read_entries(directory: str) -> list[DriveEntry]:
    for name in _METADATA_FILES:
        try:
            if name == "xl.json":
                return [parse_xl_json(read_document(f"{directory}/{name}"))]
            with open_file(f"{directory}/{name}") as file:
                if file.size <= _SMALL_FILE_BYTES:
                    return parse_xl_meta(io.BytesIO(file.read(0, file.size)))
                return parse_xl_meta(io.FileIO(file.descriptor, closefd=False))
        except OSError as error:
            if not is_absence(error) and not isinstance(error, IsADirectoryError):
                raise
    return []


def _results(key: str, found: _Lookup) -> Iterator[FoundObject | Finding]:
    if found.problem:
        yield Finding(key, found.problem)
        return
    for version_id in set(found.leftovers) - found.versions.keys():
        detail = f"the version {version_id} is left from a deletion or a failed write, and MinIO does not serve it"
        yield Finding(key, detail, is_loss=False)
    if found.versions:
        yield FoundObject(key, found.newest_first())


def _is_part_of_object(entry: os.DirEntry[str], found: _Lookup) -> bool:
    is_directory = entry.is_dir(follow_symlinks=False)
    return entry.name in (found.data_directories if is_directory else (*_METADATA_FILES, "xl.meta.bkp"))


def _matters(found: FoundObject | Finding) -> bool:
    return isinstance(found, FoundObject) or found.is_loss


def _has_metadata(sets: Sequence[ErasureSet], path: str) -> bool:
    return any(_exists(each.drives, f"{path}/{name}") for each in sets for name in _METADATA_FILES)


def _exists(drives: Sequence[str], path: str) -> bool:
    return any(os.access(f"{drive}/{path}", os.F_OK, follow_symlinks=False) for drive in drives)
