"""Gives Patroni and its PostgreSQL a path to the primary store that no mount or rename can redirect.

Patroni closes inherited descriptors when it starts a program, and the database's account may not look into the node's
processes. An idle shell of that account therefore has the store as its working directory, which /proc shows to them.
"""

from __future__ import annotations

import os
import signal
import subprocess
from pathlib import Path

from anvil_durability.child_process import unprivileged_account
from anvil_durability.storage_layout import StorageLayout
from anvil_durability.supervised_process import start_process, stop_process

_VARIABLE = "ANVIL_INTERNAL_STORE_ANCHOR"
_SCRIPT = 'trap "" HUP INT TERM; read -r line'
"""A signal to all processes of the service must leave the path valid until the database has shut down."""


class StoreAnchor:
    """The idle process. Create it in the main thread, before the agent, which finds it through its environment."""

    def __init__(self, layout: StorageLayout) -> None:
        self._process = start_process(
            ["/bin/sh", "-c", _SCRIPT, "anvil-anchor"],
            {},
            signal.SIGKILL,
            account=unprivileged_account(),
            directory=layout.root,
            stdin=subprocess.PIPE,
        )
        os.environ[_VARIABLE] = f"/proc/{self._process.pid}/cwd"

    @property
    def has_exited(self) -> bool:
        return self._process.poll() is not None

    def stop(self) -> None:
        os.environ.pop(_VARIABLE, None)
        stop_process(self._process, [(signal.SIGKILL, 1.0)])
        assert self._process.stdin is not None
        self._process.stdin.close()


def anchored(layout: StorageLayout) -> StorageLayout:
    """Return the layout as the database's account reaches it through the anchor, if the supervisor has one."""
    path = os.environ.get(_VARIABLE)
    return StorageLayout(Path(path)) if path else layout
