"""Defines what the two layouts of a volume have in common: erasure sets, and plain files."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple, Protocol

from anvil_cli.minio_volume.errors import UnreadableData, describe_failure
from anvil_cli.minio_volume.files import is_absence
from anvil_cli.minio_volume.metadata import StoredPart, StoredVersion
from anvil_cli.names import MAX_KEY_BYTES

_BUCKET_NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:-]{1,61}[A-Za-z0-9]")
_MAX_PATH_BYTES: Final = MAX_KEY_BYTES + len("__XLDIR__/") + 36


class ReadableVersion(NamedTuple):
    stored: StoredVersion
    read: Callable[[StoredPart, int], Iterator[bytes]]
    """Yields the stored bytes of a part from an offset on. It raises `UnreadableData`."""


@dataclass(frozen=True, slots=True)
class Finding:
    """Something in a bucket's directory that is not an object which can be listed."""

    key: str
    detail: str
    is_loss: bool = True
    """Whether it may be data that the user needs."""


class FoundObject(NamedTuple):
    key: str
    versions: Sequence[ReadableVersion]
    """The versions, newest first."""


class Layout(Protocol):
    def bucket_names(self) -> list[str]: ...

    def versions(self, bucket: str, key: str) -> Sequence[ReadableVersion]:
        """Return the versions of a key, newest first. Raises `UnreadableData`."""

    def walk(self, bucket: str, folder: str = "") -> Iterator[FoundObject | Finding]:
        """Yield everything below a folder, whose name is empty or ends in a slash, in no particular order."""


def bucket_directories(drives: Iterable[str]) -> list[str]:
    """Return the names in the drives that MinIO would list as buckets. Raises `UnreadableData`."""
    names: set[str] = set()
    for drive in drives:
        try:
            with os.scandir(drive) as entries:
                names.update(each.name for each in entries if _BUCKET_NAME.fullmatch(each.name) and each.is_dir())
        except OSError as error:
            raise UnreadableData(describe_failure(error)) from error
    return sorted(names)


def directory_entries(path: str, name: str) -> Iterator[os.DirEntry[str] | Finding]:
    """Yield the entries of the folder `name` one at a time, or the reason why that or an entry cannot be used."""
    try:
        with os.scandir(path) as entries:
            for entry in entries:
                key = os.fsencode(name + entry.name)
                if len(key) > _MAX_PATH_BYTES or key.decode(errors="replace") != name + entry.name:
                    detail = f"its name is not UTF-8 or exceeds {MAX_KEY_BYTES} bytes; rename it, or move it away"
                    yield Finding(key.decode(errors="replace"), detail)
                else:
                    yield entry
    except OSError as error:
        if not is_absence(error):
            yield Finding(name, describe_failure(error))


def walk_folders(
    top: str, visit: Callable[[str], Iterator[str | FoundObject | Finding]]
) -> Iterator[FoundObject | Finding]:
    """Visit `top`, and each folder whose name a visit yields. Memory grows only with the depth."""
    visits = [visit(top)]
    while visits:
        found = next(visits[-1], None)
        if found is None:
            visits.pop()
        elif isinstance(found, str):
            visits.append(visit(found))
        else:
            yield found
