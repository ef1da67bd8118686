"""Remembers the AppRole secret ID that Vault last rejected, so that a node does not send it again.

By default, Vault locks a role for all its clients after five failed sign-ins that are less than 15 minutes apart. A
node can have more than five processes, so they share the record through a file and sign in one at a time.
"""

from __future__ import annotations

import fcntl
import json
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final, NamedTuple, TextIO

REJECTION_FILE: Final = "vault-rejection.json"
"""The name of the shared file in the node's runtime directory."""
_POLL_SECONDS: Final = 0.01


class Rejection(NamedTuple):
    digest: str
    """A hash that identifies the sign-in request."""
    retry_at: float
    """A time on the monotonic clock, which all processes of a machine share."""
    reason: str
    is_wrong_credential: bool


class RejectionRecord:
    def __init__(self) -> None:
        self.path: Path | None = None
        self.last: Rejection | None = None

    @contextmanager
    def locked(self, timeout_seconds: float) -> Iterator[None]:
        """Load `last` and save it afterwards. If the file is unusable or stays locked, use this process's record."""
        with ExitStack() as stack:
            if self.path is not None:
                with suppress(OSError, ValueError, TypeError):
                    _lock(file := stack.enter_context(self.path.open("a+")), timeout_seconds)
                    stack.callback(self._save, self.path)
                    file.seek(0)
                    self.last = Rejection(*json.load(file))
            yield

    def _save(self, path: Path) -> None:
        if self.last is not None:
            with suppress(OSError):
                path.write_text(json.dumps(self.last))


def _lock(file: TextIO, timeout_seconds: float) -> None:
    deadline = time.monotonic() + timeout_seconds
    while time.monotonic() < deadline:
        with suppress(BlockingIOError):
            return fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        time.sleep(_POLL_SECONDS)
    raise TimeoutError
