"""Tracks which versions of the cluster secret the processes of a node use.

Each process holds a shared lock on an empty file that is named after its version. The kernel releases the lock when
the process exits, so a crash cannot block a rotation.

A fixed delay would either break slow uploads or report success too early. A process keeps its lock until its outgoing
connections with that secret have closed. Incoming ones do not count, so they cannot keep an old secret valid.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
from typing import BinaryIO

from anvil_durability.storage_layout import StorageLayout

_PREFIX = "secret-version-"


def lock_version(layout: StorageLayout, version: int) -> BinaryIO:
    """Mark a version as in use until the returned file is closed. Raises OSError."""
    descriptor = os.open(layout.run / f"{_PREFIX}{version}", os.O_RDONLY | os.O_CREAT | os.O_NOFOLLOW, 0o600)
    file = os.fdopen(descriptor, "rb")
    if os.geteuid() == 0:  # The node's account must be able to open a file that a command of root has created.
        with contextlib.suppress(PermissionError):
            os.fchown(descriptor, layout.run.stat().st_uid, -1)
    fcntl.flock(file, fcntl.LOCK_SH)
    return file


def is_older_version_in_use(layout: StorageLayout, version: int) -> bool:
    """Return whether any process still holds a version before `version`. Raises OSError."""
    for path in layout.run.glob(f"{_PREFIX}*"):
        if int(path.name.removeprefix(_PREFIX)) < version:
            with path.open("rb") as file:
                try:
                    fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                except BlockingIOError:
                    return True
    return False
