"""Detects whether a local file or folder may be a bucket's own content, seen through a FUSE mount.

A mount's cache can hide objects and writes, so it is no evidence that an object is surplus or has a second copy.
"""

from __future__ import annotations

import os
import stat
import time
from contextlib import suppress
from email.utils import parsedate_to_datetime
from functools import cache
from itertools import islice
from pathlib import Path
from typing import Final

from anvil.s3.client import ObjectPath, S3Client
from anvil.s3.connection import BufferedResponse
from anvil.s3.errors import CommandFailed, FatalError, NotFoundError, S3ResponseError, UsageError
from anvil_cli.names import escape_unprintable
from anvil_cli.overlap import are_nested
from anvil_cli.patterns import NameFilter
from anvil_cli.s3.locations import RemoteLocation
from anvil_cli.transfers.local_files import walk_files
from anvil_cli.tree_diff import TreeEntry

_BUCKET_FILE_SYSTEMS: Final = frozenset({"s3fs", "rclone", "mountpoint-s3", "goofys", "geesefs"})
_SAMPLE_FILES: Final = 10
"""Several files are compared, because the mount may show an outdated state of some, and others match by chance."""


def refuse_mounted_object(store: S3Client, path: str, remote: RemoteLocation, *, uploads: bool) -> None:
    """Raise `CommandFailed` if the file and the object of a move may be the same."""
    file = Path(path)
    try:
        status = file.stat()
    except FileNotFoundError, NotADirectoryError:
        return
    if not stat.S_ISREG(status.st_mode) or not _fuse_names(status.st_dev):
        return
    if file.resolve().name == Path(remote.place.key).name and (not uploads or _may_exist(store, remote.place)):
        raise CommandFailed(
            f"{escape_unprintable(path)} is on a FUSE mount and may be {escape_unprintable(str(remote))} itself: "
            "if it is not, use `anvil cp` and then delete the source"
        )


def refuse_mounted_folder(store: S3Client, path: str, remote: RemoteLocation, *, uploads: bool) -> None:
    """Raise `UsageError` if the folder is in a mount of the bucket, and overlaps the remote folder."""
    folder, place = Path(path), remote.folder().place
    if not folder.is_dir() or _fuse_names(folder.stat().st_dev).isdisjoint({*_BUCKET_FILE_SYSTEMS, place.bucket}):
        return
    prefixes = _overlapping_prefixes(folder.resolve(), place.key)
    if not uploads:  # Downloaded files have their objects' times, and the store itself confirms each deletion.
        prefixes.remove(place.key)
    files = list(islice(walk_files(path, NameFilter(()), lambda *_: None), _SAMPLE_FILES))
    for prefix in sorted(prefixes):
        matches = sum(_looks_identical(store, file, remote.at(prefix + file.name).place) for file in files)
        if matches and matches >= len(files) / 2:
            raise UsageError(
                escape_unprintable(
                    f"{path} is on a FUSE mount and may overlap {remote}, because its files cannot be told apart from "
                    f"those of {remote.at(prefix)}: give the mounted bucket's address instead, or use `anvil cp`"
                )
            )


def wait_for_later_date(path: str, description: BufferedResponse) -> None:
    """Before a new object is moved into a FUSE mount, wait until overwriting it would change its date.

    The mount may not show the object yet. The move then overwrites its own source, and can tell so only by that date,
    which has whole seconds.
    """
    if not _fuse_names(next(filter(Path.exists, Path(path).resolve().parents)).stat().st_dev):
        return
    with suppress(ValueError):  # Without both dates, the object may be new.
        now, written = (parsedate_to_datetime(description.header(name)) for name in ("date", "last-modified"))
        if now.timestamp() > written.timestamp():
            return
    time.sleep(1)


def _overlapping_prefixes(folder: Path, prefix: str) -> set[str]:
    """Return the prefixes that the folder may show and that overlap `prefix`. A mount can begin at any folder."""
    mount_point = next(filter(os.path.ismount, (folder, *folder.parents)))
    below = "".join(f"{part}/" for part in folder.relative_to(mount_point).parts)
    roots = ["", *(prefix[: index + 1] for index, character in enumerate(prefix) if character == "/")]
    return {prefix, *(root + below for root in roots if are_nested(root + below, prefix))}


def _looks_identical(store: S3Client, file: TreeEntry, place: ObjectPath) -> bool:
    """Compare the size and the time, which a mount takes from the object's metadata or else from its date."""
    try:
        found, description = store.head(place)
    except NotFoundError, UnicodeEncodeError:
        return False
    except S3ResponseError as error:
        if not _is_denied(error):
            raise
        listed = None
        with suppress(S3ResponseError):  # A key that cannot list the object does not delete it as surplus either.
            listed = store.listed(place)
        return listed is not None and (listed.size, int(listed.modified)) == (file.size, int(file.modified))
    times = {int(found.modified)}
    with suppress(ValueError, OverflowError):
        times.add(int(float(description.header("x-amz-meta-mtime"))))
    return found.size == file.size and int(file.modified) in times


def _may_exist(store: S3Client, place: ObjectPath) -> bool:
    try:
        return store.find(place) is not None
    except S3ResponseError as error:
        if not _is_denied(error):
            raise
        return True


def _is_denied(error: S3ResponseError) -> bool:
    return error.http_status == 403 and not isinstance(error, FatalError)


@cache
def _fuse_names(device: int) -> frozenset[str]:
    """Return the subtype and the source of a FUSE mount, or nothing for any other device."""
    mounts = Path("/proc/self/mountinfo")
    for line in mounts.read_bytes().splitlines() if mounts.exists() else ():
        if line.split()[2] == b"%d:%d" % (os.major(device), os.minor(device)):
            file_system, source, *_ = os.fsdecode(line.partition(b" - ")[2]).split(" ")
            kind, _dot, subtype = file_system.partition(".")
            return frozenset((subtype, source) if kind == "fuse" else ())
    return frozenset()
