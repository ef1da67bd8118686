"""Lists local files in S3 key order, and maps keys to paths that cannot escape the target folder."""

from __future__ import annotations

import errno
import os
import stat
import threading
import weakref
from collections.abc import Callable, Iterator
from contextlib import suppress
from enum import Enum, auto
from functools import cached_property, lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Final

from anvil.s3.errors import CommandFailed
from anvil_cli.names import escape_unprintable, fold_name, path_components
from anvil_cli.patterns import NameFilter
from anvil_cli.tree_diff import TreeEntry

if TYPE_CHECKING:
    from sqlite3 import Connection

PARTIAL_PREFIX: Final = ".anvil-part-"
"""The name prefix of incomplete downloads."""


class SkipReason(Enum):
    """The reason why a directory entry was omitted from a listing."""

    UNREADABLE = auto()
    LINK = auto()
    """A symbolic link to a folder, which could form a cycle, or to nothing."""
    SPECIAL = auto()
    """A pipe, socket or device, which has no content to copy."""


SkipReporter = Callable[[str, SkipReason], None]


def walk_files(folder: str, name_filter: NameFilter, report: SkipReporter, prefix: str = "") -> Iterator[TreeEntry]:
    """Yield the files and links to files below `folder`, without entering excluded folders.

    A skipped entry, such as an unreadable file, is passed to `report` only if the filter could have selected it.
    """
    try:
        with os.scandir(folder) as found:
            entries = sorted(found, key=lambda one: one.name + "/" * one.is_dir(follow_symlinks=False))
    except OSError as error:
        report(f"{escape_unprintable(folder)} cannot be read: {error.strerror}", SkipReason.UNREADABLE)
        return
    for entry in entries:
        name = prefix + entry.name
        if entry.is_dir(follow_symlinks=False):
            if name_filter.may_match_below(name):
                yield from walk_files(entry.path, name_filter, report, f"{name}/")
            continue
        if entry.name.startswith(PARTIAL_PREFIX):
            continue
        try:
            status = entry.stat()
        except OSError as error:
            if name_filter(name):
                gap = SkipReason.LINK if entry.is_symlink() else SkipReason.UNREADABLE
                report(f"{escape_unprintable(entry.path)} cannot be read: {error.strerror}", gap)
            continue
        if stat.S_ISREG(status.st_mode):
            yield file_entry(name, status, is_link=entry.is_symlink())
        elif stat.S_ISDIR(status.st_mode) and name_filter.may_match_below(name):
            report(
                f"{escape_unprintable(entry.path)} is left out: it is a link to a folder; copy it alone, or exclude it",
                SkipReason.LINK,
            )
        elif not stat.S_ISDIR(status.st_mode) and name_filter(name):
            report(f"{escape_unprintable(entry.path)} is left out: it is a pipe, socket or device", SkipReason.SPECIAL)


def file_entry(name: str, status: os.stat_result, *, is_link: bool = False) -> TreeEntry:
    return TreeEntry(name, status.st_size, status.st_mtime, file_version(status), is_link, "", status.st_ctime_ns)


def file_version(status: os.stat_result) -> str:
    return f"{status.st_ino}-{status.st_size}-{status.st_mtime_ns}"


def is_absent(folder: str, name: str) -> bool:
    """Return whether `folder` certainly has no file `name`, or no folder if the name ends in a slash.

    A link or special file on the way could stand for it, so it does not count as absent. Raises `OSError`.
    """
    try:
        steps = path_components(name.removesuffix("/"))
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
        top = Path(root).resolve().joinpath(*path_components(name))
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


class DownloadFolder:
    """A download folder. It prevents keys and symbolic links from directing writes outside the folder."""

    def __init__(
        self, root: str, *, creates_folders: bool = True, ignores_case: bool | None = None, follows_links: bool = True
    ) -> None:
        """Use `root` as the download folder.

        `creates_folders` enables the creation of folders. `ignores_case` specifies whether the file system is
        case-insensitive, and None detects it. `follows_links` allows writing through a link to another folder below the
        root, in which case two names can refer to the same file.
        """
        self._follows_links = follows_links
        self._root = Path(root)
        self._checked_folder = lru_cache(maxsize=10_000)(self._prepare_folder)
        self._creates_folders = creates_folders
        self._ignores_case = ignores_case if creates_folders else False
        self._lock = threading.Lock()

    def path(self, name: str) -> str:
        """Return the local path for `name`, creating its folders if enabled.

        A name that ends in a slash denotes a folder. Raises `CommandFailed` if the name cannot be used.
        """
        *folders, last = path_components(name.removesuffix("/"))
        if name.endswith("/"):
            return str(self._checked_folder((*folders, last)))
        folder = str(self._checked_folder(tuple(folders)))
        self._take(name)
        return last if folder == "." else f"{folder.removesuffix('/')}/{last}"

    def _take(self, name: str) -> None:
        """Reserve a name. Raises `CommandFailed` if it collides with another on a case-insensitive file system."""
        with self._lock:
            if self._ignores_case is None:
                self._ignores_case = is_case_insensitive(self._root)
            if not self._ignores_case:
                return
            self._reserved_names.execute("INSERT OR IGNORE INTO names VALUES (?, ?)", (fold_name(name), name))
            [other] = self._reserved_names.execute(
                "SELECT name FROM names WHERE folded = ?", (fold_name(name),)
            ).fetchone()
            if other != name:
                raise CommandFailed(
                    f"this disk takes its name for that of {escape_unprintable(other)}: copy it alone, with another"
                )

    @cached_property
    def _reserved_names(self) -> Connection:
        """The names that were handed out, in a temporary database so that memory does not grow with them."""
        import sqlite3  # noqa: PLC0415 - only disks that ignore case need it

        database = sqlite3.connect("", check_same_thread=False)
        weakref.finalize(self, database.close)
        database.execute("CREATE TABLE names (folded PRIMARY KEY, name) WITHOUT ROWID")
        return database

    def _prepare_folder(self, folders: tuple[str, ...]) -> Path:
        folder = self._root.joinpath(*folders)
        if not folder.resolve().is_relative_to(self._root.resolve()):
            raise CommandFailed(f"{escape_unprintable(str(folder))} is a link out of the target folder")
        if not self._follows_links and folder.resolve() != self._root.resolve().joinpath(*folders):
            raise CommandFailed(
                f"{escape_unprintable(str(folder))} is behind a link, so another object could get the same file"
            )
        if not self._creates_folders:
            return folder
        try:
            folder.mkdir(parents=True, exist_ok=True)
        except (FileExistsError, NotADirectoryError) as error:
            raise CommandFailed(
                f"{escape_unprintable(str(folder))} must be a folder, but a file has this name"
            ) from error
        return folder


def is_case_insensitive(folder: Path) -> bool:
    import tempfile  # noqa: PLC0415 - slow to load, and few copies need it

    with tempfile.NamedTemporaryFile(dir=folder, prefix=PARTIAL_PREFIX) as file:
        return Path(file.name).with_name(Path(file.name).name.upper()).exists()
