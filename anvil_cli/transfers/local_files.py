"""Lists local files in S3 key order, and maps keys to paths that cannot escape the target folder."""

from __future__ import annotations

import errno
import os
import stat
import tempfile
import threading
import weakref
from collections.abc import Callable, Iterator
from contextlib import suppress
from enum import Enum, auto
from functools import cached_property, lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Final

from anvil.s3.errors import CommandFailed
from anvil_cli.names import file_steps, folded, shown
from anvil_cli.patterns import Chosen
from anvil_cli.tree_diff import Entry

if TYPE_CHECKING:
    from sqlite3 import Connection

UNFINISHED: Final = ".anvil-part-"
"""The name prefix of incomplete downloads."""


class Gap(Enum):
    """The reason why a directory entry was omitted from a listing."""

    UNREADABLE = auto()
    LINK = auto()
    """A symbolic link to a folder, which could form a cycle, or to nothing."""
    SPECIAL = auto()
    """A pipe, socket or device, which has no content to copy."""


ReportGap = Callable[[str, Gap], None]


def files_below(folder: str, chosen: Chosen, report: ReportGap, prefix: str = "") -> Iterator[Entry]:
    """Yield files and links to files. Excluded folders are not entered, and only gaps in the selection are reported."""
    try:
        with os.scandir(folder) as found:
            entries = sorted(found, key=lambda one: one.name + "/" * one.is_dir(follow_symlinks=False))
    except OSError as error:
        report(f"{shown(folder)} cannot be read: {error.strerror}", Gap.UNREADABLE)
        return
    for entry in entries:
        name = prefix + entry.name
        if entry.is_dir(follow_symlinks=False):
            if chosen.reaches_into(name):
                yield from files_below(entry.path, chosen, report, f"{name}/")
            continue
        if entry.name.startswith(UNFINISHED):
            continue
        try:
            status = entry.stat()
        except OSError as error:
            if chosen(name):
                gap = Gap.LINK if entry.is_symlink() else Gap.UNREADABLE
                report(f"{shown(entry.path)} cannot be read: {error.strerror}", gap)
            continue
        if stat.S_ISREG(status.st_mode):
            yield Entry(name, status.st_size, status.st_mtime, file_version(status), entry.is_symlink())
        elif stat.S_ISDIR(status.st_mode) and chosen.reaches_into(name):
            report(f"{shown(entry.path)} is left out: it is a link to a folder; copy it alone, or exclude it", Gap.LINK)
        elif not stat.S_ISDIR(status.st_mode) and chosen(name):
            report(f"{shown(entry.path)} is left out: it is a pipe, socket or device", Gap.SPECIAL)


def file_version(status: os.stat_result) -> str:
    return f"{status.st_ino}-{status.st_size}-{status.st_mtime_ns}"


def is_absent(folder: str, name: str) -> bool:
    """Return whether `folder` certainly has no file `name`, or no folder if the name ends in a slash.

    A link or special file on the way could stand for it, so it does not count as absent. Raises `OSError`.
    """
    try:
        steps = file_steps(name.removesuffix("/"))
    except CommandFailed:  # No file can have this name.
        return True
    path = Path(folder)
    for count, step in enumerate(steps, 1):
        path /= step
        try:
            mode = path.lstat().st_mode
        except FileNotFoundError:
            return True
        if not stat.S_ISDIR(mode):
            return (count < len(steps) or name.endswith("/")) and path.is_file()
    return not name.endswith("/")


def remove_empty_folders(root: str, name: str) -> None:
    """Remove the folder `name` below `root` and the folders in it, as far as they hold no files."""
    with suppress(CommandFailed, OSError):
        top = Path(root).resolve().joinpath(*file_steps(name))
        if top.resolve() == top:  # Never delete through a link.
            for folder, _, _ in os.walk(top, topdown=False):
                Path(folder).rmdir()


def sync_to_disk(path: str) -> None:
    """Make a file and its name survive a power loss."""
    for each in (Path(path), Path(path).parent):
        descriptor = os.open(each, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        except OSError as error:
            if error.errno not in (errno.EINVAL, errno.ENOTSUP):  # Some file systems cannot sync a folder.
                raise
        finally:
            os.close(descriptor)


class Destination:
    """A download folder. It prevents keys and symbolic links from directing writes outside the folder."""

    def __init__(self, root: str, *, makes: bool = True, folds: bool | None = None, follows_links: bool = True) -> None:
        """Use `root` as the download folder.

        `makes` enables the creation of folders. `folds` specifies whether the file system is case-insensitive, and None
        detects it. `follows_links` allows writing through a link to another folder below the root, in which case two
        names can refer to the same file.
        """
        self._follows_links = follows_links
        self._root = Path(root)
        self._checked_folder = lru_cache(maxsize=10_000)(self._made)
        self._makes = makes
        self._folds = folds if makes else False
        self._lock = threading.Lock()

    def path(self, name: str) -> str:
        """Return the local path for `name`, creating its folders if enabled.

        A name that ends in a slash denotes a folder. Raises `CommandFailed` if the name cannot be used.
        """
        *folders, last = file_steps(name.removesuffix("/"))
        if name.endswith("/"):
            return str(self._checked_folder((*folders, last)))
        folder = str(self._checked_folder(tuple(folders)))
        self._take(name)
        return last if folder == "." else f"{folder.removesuffix('/')}/{last}"

    def _take(self, name: str) -> None:
        """Reserve a name. Raises `CommandFailed` if it collides with another on a case-insensitive file system."""
        with self._lock:
            if self._folds is None:
                self._folds = _folds_names(self._root)
            if not self._folds:
                return
            self._taken.execute("INSERT OR IGNORE INTO names VALUES (?, ?)", (folded(name), name))
            [other] = self._taken.execute("SELECT name FROM names WHERE folded = ?", (folded(name),)).fetchone()
            if other != name:
                raise CommandFailed(f"this disk takes its name for that of {shown(other)}: copy it alone, with another")

    @cached_property
    def _taken(self) -> Connection:
        """The names that were handed out, in a temporary database so that memory does not grow with them."""
        import sqlite3  # noqa: PLC0415 - only disks that ignore case need it

        database = sqlite3.connect("", check_same_thread=False)
        weakref.finalize(self, database.close)
        database.execute("CREATE TABLE names (folded PRIMARY KEY, name) WITHOUT ROWID")
        return database

    def _made(self, folders: tuple[str, ...]) -> Path:
        folder = self._root.joinpath(*folders)
        if not folder.resolve().is_relative_to(self._root.resolve()):
            raise CommandFailed(f"{shown(str(folder))} is a link out of the target folder")
        if not self._follows_links and folder.resolve() != self._root.resolve().joinpath(*folders):
            raise CommandFailed(f"{shown(str(folder))} is behind a link, so another object could get the same file")
        if not self._makes:
            return folder
        try:
            folder.mkdir(parents=True, exist_ok=True)
        except (FileExistsError, NotADirectoryError) as error:
            raise CommandFailed(f"{shown(str(folder))} must be a folder, but a file has this name") from error
        return folder


def _folds_names(folder: Path) -> bool:
    with tempfile.NamedTemporaryFile(dir=folder, prefix=UNFINISHED) as file:
        return Path(file.name).with_name(Path(file.name).name.upper()).exists()
