"""Injects a seeded random sequence of faults into a cluster, and reverts each one."""

from __future__ import annotations

import random
import threading
import time
from collections import Counter
from collections.abc import Callable

from tests.support.cluster.cluster import Cluster
from tests.support.cluster.member import Member
from tests.support.cluster.network import Host
from tests.support.waiting import wait_until

FAULT_SECONDS = (3.0, 9.0)
"""Between a moment that nobody notices and one after which the others take somebody for dead."""
CLIENTS_CUT_OFF_SECONDS = (5.0, 75.0)
"""Between a moment and what makes them give up a connection."""
CALM_SECONDS = (1.0, 4.0)
LOST = 0.3
"""Of all packets, where some are lost."""
SLOW_KILOBITS = 500
READY_SECONDS = 240.0
CLOCKS = ("-25s", "+25s")
"""Beyond a minute nodes refuse each other."""


class Nemesis:
    """`torment(seconds)`; `done` counts what it did."""

    def __init__(
        self,
        cluster: Cluster,
        seed: str,
        *,
        only_processes: bool = False,
        clients: Host | None = None,
        pace: float = 1.0,
    ) -> None:
        """`only_processes`: leaves networks and clocks alone. `clients`: a host to cut off as well.

        With a `pace` below 1 the calm between faults is so much longer.
        """
        self._cluster = cluster
        self._only_processes = only_processes
        self._clients = [] if clients is None else [clients]
        self._calm_seconds = (CALM_SECONDS[0] / pace, CALM_SECONDS[1] / pace)
        self._chance = random.Random(seed)
        self._faults = self._possible_faults()
        self._pause = threading.Event()
        self.done: Counter[str] = Counter()

    def _possible_faults(self) -> list[Callable[[], None]]:
        faults: list[Callable[[], None]] = [self._kill, self._kill_two, self._stand_still]
        if not self._only_processes:
            faults += [self._split, self._cut_one_way, self._cut_off_from_databases, self._change_clock]
            faults += [self._lose_packets, self._slow_down, self._reset_connections]
            if self._clients:
                faults.append(self._cut_off_clients)
        return faults

    def torment(self, seconds: float) -> None:
        """Returns when all nodes are ready again. Another call goes on where this one ended."""
        until = time.monotonic() + seconds
        while time.monotonic() < until:
            turn = self.done.total() % len(self._faults)
            if turn == 0:
                self._chance.shuffle(self._faults)
            fault = self._faults[turn]
            fault()
            self.done[fault.__name__.strip("_").replace("_", " ")] += 1
            self._wait(self._calm_seconds)
        for member in self._cluster.members:
            wait_until(
                lambda member=member: member.is_answering("/ready"), f"{member.host.name} is well", READY_SECONDS
            )

    def _wait(self, between: tuple[float, float]) -> None:
        self._pause.wait(self._chance.uniform(*between))

    def _some(self, count: int = 1) -> list[Member]:
        return self._chance.sample(self._cluster.members, count)

    def _kill(self, count: int = 1, clock: str = "") -> None:
        """What comes next may come while they still start."""
        victims = self._some(count)
        for victim in victims:
            victim.kill()
        self._wait(FAULT_SECONDS)
        for victim in victims:
            victim.start(clock=clock)

    def _kill_two(self) -> None:
        self._kill(2)

    def _change_clock(self) -> None:
        self._kill(clock=self._chance.choice(CLOCKS))

    def _stand_still(self) -> None:
        with self._some()[0].paused():
            self._wait(FAULT_SECONDS)

    def _halves(self) -> tuple[list[Host], list[Host]]:
        """All nodes on two sides, neither of them empty."""
        hosts = [member.host for member in self._some(len(self._cluster.members))]
        place = self._chance.randint(1, len(hosts) - 1)
        return hosts[:place], hosts[place:]

    def _split(self) -> None:
        """Both sides reach the databases, or only one does."""
        one, other = self._halves()
        if self._chance.random() < 0.5:
            other.append(self._cluster.database)
        with self._cluster.network.cut(one, other):
            self._wait(FAULT_SECONDS)

    def _cut_one_way(self) -> None:
        with self._cluster.network.cut_one_way(*self._halves()):
            self._wait(FAULT_SECONDS)

    def _cut_off_from_databases(self) -> None:
        hosts = [member.host for member in self._some()]
        with self._cluster.network.cut(hosts, [self._cluster.database]):
            self._wait(FAULT_SECONDS)

    def _lose_packets(self) -> None:
        with self._cluster.network.losing([member.host for member in self._some(2)], LOST):
            self._wait(FAULT_SECONDS)

    def _slow_down(self) -> None:
        with self._cluster.network.slowed([member.host for member in self._some()], SLOW_KILOBITS):
            self._wait(FAULT_SECONDS)

    def _reset_connections(self) -> None:
        """Unlike in a split everybody learns of it at once."""
        one, other = self._halves()
        with self._cluster.network.refusing(one, [*other, self._cluster.database, *self._clients]):
            self._wait(FAULT_SECONDS)

    def _cut_off_clients(self) -> None:
        """From all nodes, which do not learn of it."""
        with self._cluster.network.cut(self._clients, [member.host for member in self._cluster.members]):
            self._wait(CLIENTS_CUT_OFF_SECONDS)
