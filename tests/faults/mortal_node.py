"""A whole node that is killed in part or as a whole, and comes up again. Must not know what runs on it."""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from pathlib import Path

from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE, running_socket_dir, socket_url
from tests.faults.crash_targets import TARGETS, Target, kill
from tests.integration.node.conftest import Node
from tests.support.crashes.crash_judgement import RECOVERY_SECONDS
from tests.support.node_process import is_alive
from tests.support.ports import free_ports
from tests.support.s3_node import App
from tests.support.waiting import wait_until

READY_IN_A_ROW = 6
"""Each question meets one of the workers."""

OPTIONS = {"WORKERS": "2", "DELETE_GRACE_SECONDS": "1", "ACCESS_LOG": "false", "LOG_LEVEL": "warning"}


class MortalNode:
    """One node over all its lives, on the same ports. Whoever made it kills it in the end."""

    from_nothing = False
    """Whether the node makes its database itself."""

    def __init__(self, paths: Sequence[Path], environ: Mapping[str, str] | None = None) -> None:
        """`paths` are the stores; `environ` what the node's environment has beside the usual."""
        self._paths = list(paths)
        ports = free_ports(3)
        self._environ = {
            **OPTIONS,
            **(environ or {}),
            "STORAGE_PATH": ",".join(map(str, self._paths)),
            "API_LISTEN_ADDR": f"127.0.0.1:{ports[0]}",
            "ADMIN_LISTEN_ADDR": f"127.0.0.1:{ports[1]}",
            "CLUSTER_LISTEN_ADDR": f"/ip4/127.0.0.1/udp/{ports[2]}/quic-v1",
        }
        self._node = self._start()
        given = self._node.credentials
        self._app = App(
            f"http://127.0.0.1:{ports[0]}",
            given["AWS_REGION"],
            given["AWS_ACCESS_KEY_ID"],
            given["AWS_SECRET_ACCESS_KEY"],
        )

    def _start(self) -> Node:
        node = Node(self._paths[0], self._environ, from_nothing=self.from_nothing)
        try:
            node.wait_ready()
        except BaseException:
            node.kill()
            raise
        return node

    def _strike(self, chance: random.Random) -> str:
        """Kills something; what it was."""
        return self._kill(chance.choices(list(TARGETS), list(TARGETS.values()))[0], chance)

    def _kill(self, target: Target, chance: random.Random) -> str:
        """A node that is dead then is started again."""
        family = self._node.descendants()
        kill(target, self._node, chance)
        if target is Target.SUPERVISOR:
            self._wait_dead(family)
            self._node = self._start()
        return target.value

    def _wait_dead(self, family: Sequence[int]) -> None:
        """A killed supervisor takes everything with it."""
        self._node.process.wait()
        wait_until(lambda: not any(map(is_alive, family)), "every process of the node has ended")

    def _wait_recovered(self) -> None:
        expected = {"anvil-worker-1", "anvil-worker-2", "anvil-steward", "postgres"}
        wait_until(lambda: expected <= self._node.children().keys(), "all processes run", RECOVERY_SECONDS)
        for _ in range(READY_IN_A_ROW):
            wait_until(self._is_ready, "the node is ready", RECOVERY_SECONDS)

    def _is_ready(self) -> bool:
        assert self._node.process.poll() is None, self._node.log_text()
        try:
            return self._node.get("/ready", url=self._app.url)[0] == 200
        except OSError:
            return False

    def _regional_url(self) -> str:
        return self._database_url(REGIONAL_DATABASE)

    def _global_url(self) -> str:
        return self._database_url(GLOBAL_DATABASE)

    def _database_url(self, name: str) -> str:
        socket_dir = running_socket_dir(self._paths[0] / "postgres")
        assert socket_dir is not None
        return socket_url(socket_dir, name)
