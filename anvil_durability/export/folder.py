"""Writes the files of an export. A file gets its name only when it is complete and on the drive.

So a file with the right size and time needs no other record, and an export resumes by skipping such files.
"""

from __future__ import annotations

import enum
import filecmp
import itertools
import json
import os
import re
import shutil
import stat
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, BinaryIO, Final

from anvil.s3.errors import CommandFailed
from anvil_cli.transfers.local_files import DownloadFolder, is_case_insensitive
from anvil_cli.transfers.locks import locked_file
from anvil_durability.durable_files import sync_file_system
from anvil_durability.export.source import ExportFailed
from anvil_durability.maintenance.scratch import remove_scratch

_WORK_DIRECTORY: Final = ".anvil-export"
_SCRATCH_PREFIX: Final = "anvil-export-"
_COARSEST_TIME_NANOSECONDS: Final = 2_000_000_000
_MAX_METADATA_BYTES: Final = 1 << 20
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_UNPORTABLE: Final = re.compile(r"""[\x00-\x1f"*:<>?\\|]|[. ]$""")
"""Matches the names that some file systems refuse or change, such as exFAT and Windows shares."""


class FileState(enum.Enum):
    ABSENT = enum.auto()
    EXPORTED = enum.auto()
    DIRECTORY = enum.auto()
    FOREIGN = enum.auto()
    """Something else has the name."""


class ExportFolder:
    def __init__(self, root: Path, work: Path, scratch: Path) -> None:
        self.root = root
        self.scratch = scratch
        """A directory for the temporary database. It does not exist yet."""
        self.ignores_case = is_case_insensitive(root)
        self._paths = DownloadFolder(str(root), ignores_case=self.ignores_case, follows_links=False)
        self._work = work
        self._numbers = itertools.count()
        self._staged: list[tuple[str, str]] = []

    def path(self, name: str) -> str | None:
        """Create the folders for a name and return its path, or None if it cannot be a path inside the folder."""
        try:
            if all(map(self._accepts, filter(_UNPORTABLE.search, name.split("/")))):
                return self._paths.path(name)
        except CommandFailed:
            pass
        return None

    def state(self, path: str, size: int, nanoseconds: int) -> FileState:
        try:
            status = os.lstat(path)
        except FileNotFoundError:
            return FileState.ABSENT
        if stat.S_ISDIR(status.st_mode):
            return FileState.DIRECTORY
        if not stat.S_ISREG(status.st_mode) or status.st_size != size:
            return FileState.FOREIGN
        is_rounded = 0 < abs(status.st_mtime_ns - nanoseconds) <= _COARSEST_TIME_NANOSECONDS
        wanted = self._stored_time(nanoseconds) if is_rounded else nanoseconds
        return FileState.EXPORTED if status.st_mtime_ns == wanted else FileState.FOREIGN

    def read_metadata(self, path: str) -> dict[str, Any] | None:
        """Return the fields of a metadata file, or None unless an export has written it and nobody has edited it."""
        with suppress(OSError, ValueError, LookupError, TypeError, RecursionError):
            status = os.lstat(path)
            if stat.S_ISREG(status.st_mode) and status.st_size <= _MAX_METADATA_BYTES:
                fields: dict[str, Any] = json.loads(Path(path).read_bytes())
                nanoseconds = file_time(datetime.fromisoformat(fields["last_modified"]))
                is_unedited = self.state(path, status.st_size, nanoseconds) is FileState.EXPORTED
                if is_unedited and fields.keys() >= {"key", "is_latest", "is_delete_marker"}:
                    return fields
        return None

    @contextmanager
    def create(self, path: str, nanoseconds: int) -> Iterator[BinaryIO]:
        """Yield a file that the next `commit` moves to `path`, unless the block fails."""
        temporary = f"{self._work}/{next(self._numbers)}"
        try:
            with open(temporary, "xb") as file:
                yield file
            os.utime(temporary, ns=(nanoseconds, nanoseconds))
        except BaseException:
            Path(temporary).unlink(missing_ok=True)
            raise
        self._staged.append((temporary, path))

    def add(self, path: str, content: Iterable[bytes]) -> bool:
        """Write a file that has no time of its own to be recognized by. Return False if `path` has other content."""
        temporary = self._work / str(next(self._numbers))
        with temporary.open("xb") as file:
            file.writelines(content)
        if not os.path.lexists(path):
            self._staged.append((str(temporary), path))
            return True
        is_same = not Path(path).is_symlink() and filecmp.cmp(temporary, path, shallow=False)
        temporary.unlink()
        return is_same

    def commit(self) -> None:
        """Flush the finished files with one call, and name them. Raises OSError."""
        staged, self._staged = self._staged, []
        if staged:
            self.flush()
        for temporary, path in staged:
            os.rename(temporary, path)  # noqa: PTH104

    def flush(self) -> None:
        sync_file_system(self._work)

    def _accepts(self, name: str) -> bool:
        probe = self._work / "names"
        probe.mkdir(exist_ok=True)
        try:
            (probe / name).touch(exist_ok=False)
            return os.listdir(probe) == [name]
        except OSError, ValueError:
            return False
        finally:
            shutil.rmtree(probe)

    def _stored_time(self, nanoseconds: int) -> int:
        probe = self._work / "time"
        probe.touch()
        os.utime(probe, ns=(nanoseconds, nanoseconds))
        return probe.stat().st_mtime_ns


def file_time(modified: datetime) -> int:
    """Return the modification time of a version's files, in nanoseconds."""
    return (modified - _EPOCH) // timedelta(microseconds=1) * 1000


@contextmanager
def open_folder(root: Path) -> Iterator[ExportFolder]:
    """Create and lock the folder, and clear what an interrupted export has left. Raises `ExportFailed` or OSError."""
    root.mkdir(mode=0o700, parents=True, exist_ok=True)  # The files are not encrypted.
    work = root / _WORK_DIRECTORY
    work.mkdir(mode=0o700, exist_ok=True)
    if work.is_symlink():
        raise ExportFailed(f"{work} is a link. Remove it.")
    with locked_file(work / "lock", f"another export is writing to {root}; wait until it ends"):
        _clear(work)
        (work / "files").mkdir()
        temporary = Path(tempfile.mkdtemp(prefix=_SCRATCH_PREFIX))
        (work / "scratch").write_text(temporary.name)
        temporary.chmod(0o711)  # The database may run under another account.
        try:
            yield ExportFolder(root, work / "files", temporary / "database")
        finally:
            _clear(work)
            shutil.rmtree(work)


def _clear(work: Path) -> None:
    shutil.rmtree(work / "files", ignore_errors=True)
    with suppress(FileNotFoundError):
        name = (work / "scratch").read_text(errors="replace")
        if re.fullmatch(rf"{_SCRATCH_PREFIX}\w+", name):
            remove_scratch(Path(tempfile.gettempdir(), name, "database"))
            Path(tempfile.gettempdir(), name).rmdir()
