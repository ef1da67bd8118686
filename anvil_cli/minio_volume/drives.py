"""Finds the layout of a volume and the erasure set of each drive, from the file `format.json` on each."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final, NamedTuple

from anvil.s3.errors import FatalError, UsageError
from anvil_cli.minio_volume.activity import SYSTEM_DIRECTORY
from anvil_cli.minio_volume.errors import USE_MINIO, USE_RUSTFS, UnreadableData, describe_failure, parsing, require
from anvil_cli.minio_volume.files import is_absence, read_document
from anvil_cli.minio_volume.metadata import unpack

_RUSTFS_DIRECTORY: Final = ".rustfs.sys"


class ErasureSet(NamedTuple):
    size: int
    drives: Sequence[str]
    """The paths of the drives that are present."""
    healing: frozenset[str]
    """The new drives that MinIO has not finished filling."""
    positions: Mapping[str, int]
    """The position of each present drive in the set."""


class _Format(NamedTuple):
    deployment: str
    drive: str
    pool: tuple[tuple[str, ...], ...]
    """The IDs of the drives in each set of the pool. It is empty for the layout of plain files."""


@dataclass(frozen=True, slots=True)
class VolumeDrives:
    deployment: str
    present: Sequence[Path]
    pools: Sequence[Sequence[ErasureSet]]
    warnings: Sequence[str]
    omitted: int
    """The number of MinIO's drives for which no directory was given, not even an unusable one."""

    @property
    def sets(self) -> list[ErasureSet]:
        """The erasure sets of all pools, or none for the layout of plain files."""
        return [each for pool in self.pools for each in pool]


def find_drives(paths: Sequence[Path]) -> VolumeDrives:
    """Group the directories, in any order, into erasure sets. Raises `FatalError` or `UsageError`."""
    formats, problems = {}, []
    for path in dict.fromkeys(path.resolve() for path in paths):
        _refuse_rustfs(path)
        try:
            formats[path] = _read_format(path)
        except UnreadableData as error:
            problems.append(f"{path}: {error}")
        except OSError as error:
            problems.append(
                f"{path} has no {SYSTEM_DIRECTORY}/format.json" if is_absence(error) else describe_failure(error)
            )
    if not formats:
        raise FatalError(f"no drive of MinIO was found: {problems[0]}. Give the directories of `minio server`")
    (first, first_format), by_id = next(iter(formats.items())), dict[str, Path]()
    for path, found in formats.items():
        if found.deployment != first_format.deployment:
            raise UsageError(f"{first} and {path} belong to different MinIO servers; import one at a time")
        if by_id.setdefault(found.drive, path) != path:
            raise UsageError(f"{by_id[found.drive]} and {path} are copies of the same drive; give only the newer one")
    pool_ids = dict.fromkeys(found.pool for found in formats.values() if found.pool)
    pools = [[_erasure_set(ids, by_id, problems) for ids in pool] for pool in pool_ids]
    sets = [each for pool in pools for each in pool]
    omitted = max(0, sum(each.size for each in sets) - len(formats) - len(problems))
    if missing := sum(each.size - len(each.drives) for each in sets):
        problems.append(f"missing drives of MinIO: {missing}; their shards are rebuilt from the others")
    return VolumeDrives(first_format.deployment, list(formats), pools, problems, omitted)


def _refuse_rustfs(drive: Path) -> None:
    """RustFS copies MinIO's identities and bucket settings to its own directory, and changes only those copies."""
    if os.path.lexists(drive / _RUSTFS_DIRECTORY):
        raise FatalError(
            f"RustFS has used {drive}, and Anvil cannot read the users, policies and settings in its "
            f"{_RUSTFS_DIRECTORY}; {USE_RUSTFS}. If you have gone back to MinIO and want its settings, move "
            f"{_RUSTFS_DIRECTORY} off each drive"
        )


def _read_format(path: Path) -> _Format:
    with parsing("format.json"):
        fields = json.loads(read_document(f"{path}/{SYSTEM_DIRECTORY}/format.json"))
        deployment = str(fields.get("id", ""))
        if fields["format"] == "fs":
            return _Format(deployment, "", ())
        if fields["format"] not in ("xl", "xl-single") or fields["xl"]["version"] != "3":
            raise UnreadableData(f"it has an unknown format; {USE_MINIO}")
        pool = tuple(tuple(map(str, ids)) for ids in fields["xl"]["sets"])
        require(any(fields["xl"]["this"] in ids for ids in pool))
        return _Format(deployment, fields["xl"]["this"], pool)


def _erasure_set(ids: Sequence[str], paths: dict[str, Path], problems: Sequence[str]) -> ErasureSet:
    positions = {str(paths[each]): position for position, each in enumerate(ids) if each in paths}
    drives = list(positions)
    healing = frozenset(filter(_is_healing, drives))
    if 2 * (len(drives) - len(healing)) < len(ids):
        raise FatalError(
            f"an erasure set of {len(ids)} drives has only {len(drives) - len(healing)} here, and needs at least half "
            f"of them. Give the directories of all drives, also those of other machines"
            + "".join(f"; {problem}" for problem in problems)
            + "".join(f"; let MinIO finish healing {drive}" for drive in sorted(healing))
        )
    return ErasureSet(len(ids), drives, healing, positions)


def _is_healing(drive: str) -> bool:
    """Return whether the drive may still lack objects. Since August 2024, MinIO keeps the tracker when it is done."""
    try:
        tracker = read_document(f"{drive}/{SYSTEM_DIRECTORY}/buckets/.healing.bin")
        with parsing(".healing.bin"):
            return bool(tracker) and not unpack(tracker).get("Finished")
    except UnreadableData:
        return True
    except OSError as error:
        return not is_absence(error)
