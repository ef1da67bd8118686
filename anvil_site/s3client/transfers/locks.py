"""Files that one process at a time works with."""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import BinaryIO

from anvil.s3.failures import CommandFailed


@contextmanager
def locked_file(path: Path, refusal: str, mode: int = 0o600) -> Iterator[BinaryIO]:
    """What is there, or a new file; never what a link there points to. Raises `CommandFailed` with `refusal` where
    another process has it."""
    while True:
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC, mode)
        with open(descriptor, "r+b", buffering=0) as file:
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError as error:
                raise CommandFailed(refusal) from error
            except OSError:
                pass  # a network drive that knows no locks
            if _is_at(descriptor, path):
                yield file
                return


def _is_at(descriptor: int, path: Path) -> bool:
    """Who had it before may have renamed or removed it since."""
    try:
        return os.path.samestat(os.fstat(descriptor), os.lstat(path))
    except FileNotFoundError:
        return False


def remove_unused(path: Path) -> None:
    """Unless another process works with it."""
    with suppress(CommandFailed, OSError), locked_file(path, ""):
        path.unlink()
