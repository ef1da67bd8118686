"""Provides a process with the cluster secrets, and applies a self-managed cluster's rotation without a restart."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Sequence
from functools import partial
from typing import BinaryIO

from anvil_durability.cluster.secret_locks import lock_version
from anvil_durability.cluster.shared_values import load_rotated_secrets
from anvil_durability.node_state.primary_store import find_layout
from anvil_durability.storage_layout import StorageError, StorageLayout
from anvil_site.configuration.options import Options
from anvil_site.node.processes.running_node import RunningNode
from dataplane.runtime.clock import seconds_to_next_multiple
from dataplane.runtime.daemon_thread import start_in_daemon
from dataplane.tasks.waiting import cancel_and_wait

POLL_SECONDS = 1.0


class LiveSecrets:
    """The accepted cluster secrets, of which the first one signs. A standalone node has none."""

    def __init__(self, accepted: tuple[str, ...]) -> None:
        self.accepted = accepted
        self._subscribers: list[Callable[[Sequence[str]], None]] = []
        self._drain_checks: list[Callable[[], bool]] = []

    def subscribe(self, apply: Callable[[Sequence[str]], None], is_draining: Callable[[], bool] = bool) -> None:
        """Call `apply` now and after each change. A rotation waits for as long as `is_draining` returns True."""
        self._subscribers.append(apply)
        self._drain_checks.append(is_draining)
        apply(self.accepted)

    def update(self, accepted: tuple[str, ...]) -> None:
        if accepted != self.accepted:
            self.accepted = accepted
            for apply in self._subscribers:
                apply(accepted)

    def is_draining(self) -> bool:
        return any(check() for check in self._drain_checks)


@contextlib.asynccontextmanager
async def open_secrets(options: Options, node: RunningNode) -> AsyncIterator[LiveSecrets]:
    """Yield the node's secrets, which stay up to date on a member. Raises `StorageError` or OSError."""
    secrets = LiveSecrets(options.cluster_secrets)
    if not node.is_member:
        yield secrets
        return
    with contextlib.closing(_SecretFollower(find_layout(options.storage_paths), secrets)) as follower:
        await follower.refresh()
        task = asyncio.create_task(follower.run(), name="follow-cluster-secret")
        try:
            yield secrets
        finally:
            await cancel_and_wait(task)


class _SecretFollower:
    def __init__(self, layout: StorageLayout, secrets: LiveSecrets) -> None:
        self._layout = layout
        self._secrets = secrets
        self._version = 0
        # Locking before the first read keeps the node from confirming a version that this process has missed.
        self._lock: BinaryIO = lock_version(layout, 0)

    async def run(self) -> None:
        while True:
            await asyncio.sleep(seconds_to_next_multiple(POLL_SECONDS))
            with contextlib.suppress(OSError, StorageError):  # The supervisor reports faults of the primary store.
                await self.refresh()

    async def refresh(self) -> None:
        stored = await asyncio.wrap_future(start_in_daemon("secrets", partial(load_rotated_secrets, self._layout)))
        if stored is None or stored.version <= self._version:
            return
        self._secrets.update(stored.accepted)
        if not self._secrets.is_draining():
            locking = start_in_daemon("secrets", partial(lock_version, self._layout, stored.version))
            lock = await asyncio.wrap_future(locking)
            self._lock.close()
            self._lock, self._version = lock, stored.version

    def close(self) -> None:
        self._lock.close()
