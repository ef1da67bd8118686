"""Exclusive file locks that prevent two processes from working on the same transfer."""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import BinaryIO

from anvil.s3.errors import CommandFailed


@contextmanager
def locked_file(path: Path, busy_message: str, mode: int = 0o600) -> Iterator[BinaryIO]:
    """Open or create a file without following a symbolic link, and lock it.

    Raises `CommandFailed` with the message `busy_message` if another process holds the lock.
    """
    while True:
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC, mode)
        with open(descriptor, "r+b", buffering=0) as file:
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError as error:
                raise CommandFailed(busy_message) from error
            except OSError:
                pass  # Some network drives do not support locks.
            if _is_at(descriptor, path):
                yield file
                return


def _is_at(descriptor: int, path: Path) -> bool:
    """Return whether the open file is still at `path`. The previous lock holder may have renamed or deleted it."""
    try:
        return os.path.samestat(os.fstat(descriptor), os.lstat(path))
    except FileNotFoundError:
        return False


def remove_unused(path: Path) -> None:
    """Delete a file unless another process has locked it."""
    with suppress(CommandFailed, OSError), locked_file(path, ""):
        path.unlink()
