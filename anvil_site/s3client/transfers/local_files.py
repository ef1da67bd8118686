"""Files below a folder, in the order in which S3 lists keys; and places for new ones that are surely below it."""

from __future__ import annotations

import os
import stat
import tempfile
import threading
from collections.abc import Callable, Iterator
from functools import lru_cache
from pathlib import Path
from typing import Final

from anvil_site.s3client.comparison import Entry
from anvil_site.s3client.failures import CommandFailed
from anvil_site.s3client.names import file_steps, folded, shown

UNFINISHED: Final = ".anvil-part-"
"""Begins the names of files that are not whole yet."""


LeftOut = Callable[[str, bool], None]
"""Told in a line what is not among the files, and whether that is a fault: it is there and cannot be read."""


def files_below(folder: str, left_out: LeftOut, prefix: str = "") -> Iterator[Entry]:
    """Links to files count as files. Links to folders could go round in circles and are left out."""
    try:
        with os.scandir(folder) as found:
            entries = sorted(found, key=lambda one: one.name + "/" * one.is_dir(follow_symlinks=False))
    except OSError as error:
        left_out(f"{shown(folder)} cannot be read: {error.strerror}", True)
        return
    for entry in entries:
        if entry.name.startswith(UNFINISHED):
            continue
        if entry.is_dir(follow_symlinks=False):
            yield from files_below(entry.path, left_out, f"{prefix}{entry.name}/")
            continue
        try:
            status = entry.stat()
        except OSError as error:
            left_out(f"{shown(entry.path)} cannot be read: {error.strerror}", True)
            continue
        if stat.S_ISREG(status.st_mode):
            yield Entry(prefix + entry.name, status.st_size, status.st_mtime)
        else:
            left_out(f"{shown(entry.path)} is left out: it is a link to a folder, or no file", False)


class Destination:
    """A folder that objects are written below, and never beside, whatever their keys are and links there say."""

    def __init__(self, root: str, *, makes: bool = True, folds: bool | None = None) -> None:
        """`makes`: whether folders are made. `folds`: whether `A` and `a` are one name there; None finds out."""
        self._root = Path(root)
        self._checked_folder = lru_cache(maxsize=10_000)(self._made)
        self._makes = makes
        self._folds = folds if makes else False
        self._taken: dict[str, str] = {}
        self._lock = threading.Lock()

    def path(self, name: str) -> str:
        """For a file, in a folder that is there; for what ends in a slash, that folder. Raises `CommandFailed`."""
        *folders, last = file_steps(name.removesuffix("/"))
        if name.endswith("/"):
            return str(self._checked_folder((*folders, last)))
        folder = str(self._checked_folder(tuple(folders)))
        self._take(name)
        return last if folder == "." else f"{folder.removesuffix('/')}/{last}"

    def _take(self, name: str) -> None:
        """Where two keys are one file, the second would replace the first."""
        with self._lock:
            if self._folds is None:
                self._folds = _folds_names(self._root)
            if self._folds and (other := self._taken.setdefault(folded(name), name)) != name:
                raise CommandFailed(f"this disk takes its name for that of {shown(other)}: copy it alone, with another")

    def _made(self, folders: tuple[str, ...]) -> Path:
        folder = self._root.joinpath(*folders)
        if not folder.resolve().is_relative_to(self._root.resolve()):
            raise CommandFailed(f"{shown(str(folder))} is a link out of the target folder")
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
