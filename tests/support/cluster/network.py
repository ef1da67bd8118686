"""Simulates hosts as network namespaces on a virtual switch that can partition them.

The hosts, the switch and the test clients use private namespaces, so the machine's network is unaffected. The kernel
removes a namespace when its last user exits. Without root, hosts are loopback addresses and cannot be partitioned.
Benchmarks use this module without pytest.
"""

from __future__ import annotations

import functools
import itertools
import os
import shutil
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from unittest import SkipTest

from tests.support.cluster.namespace import Namespace
from tests.support.cluster.packet_delay import delaying_queue

_SUBNET = "10.77.0"
_TABLES = ("iptables", "--wait")


@dataclass(frozen=True)
class Host:
    """`namespace` is None for a loopback address."""

    name: str
    address: str
    namespace: Namespace | None

    @contextmanager
    def entered(self) -> Iterator[None]:
        if self.namespace is None:
            yield
        else:
            with self.namespace.entered():
                yield


class Network:
    """`host(name)` adds one. What cuts or disturbs skips the test where hosts are loopback addresses."""

    def __init__(self, *, isolated: bool = True) -> None:
        self._numbers = itertools.count(1)
        self._hosts: list[Host] = []
        self._switch = Namespace() if isolated and not why_not_isolated() else None
        if self._switch is not None:
            self._switch.run("ip", "link", "add", "switch", "type", "bridge", "mcast_snooping", "0")
            self._switch.run("ip", "link", "set", "switch", "up")

    @property
    def is_isolated(self) -> bool:
        return self._switch is not None

    def host(self, name: str) -> Host:
        number = next(self._numbers)
        if self._switch is None:
            # Of the whole 127/8, so that test processes side by side do not meet.
            host = Host(name, f"127.{os.getpid() >> 8 & 127 | 128}.{os.getpid() & 255}.{number}", None)
        else:
            host = Host(name, f"{_SUBNET}.{number}", self._plugged_in(number))
        self._hosts.append(host)
        return host

    def _plugged_in(self, number: int) -> Namespace:
        assert self._switch is not None
        place, port = Namespace(), f"port{number}"
        self._switch.run(
            *("ip", "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", place.path),
        )
        self._switch.run("ip", "link", "set", port, "master", "switch", "up")
        place.run("ip", "address", "add", f"{_SUBNET}.{number}/24", "dev", "eth0")
        place.run("ip", "link", "set", "eth0", "up")
        place.run("ip", "route", "add", "default", "dev", "eth0")
        return place

    def names(self) -> str:
        """As /etc/hosts has them."""
        return "".join(f"{host.address} {host.name}\n" for host in self._hosts) + "127.0.0.1 localhost\n"

    def count_name_queries(self, host: Host) -> None:
        """Start counting the host's DNS queries. No name server answers them."""
        _place(host).run(*_TABLES, "--append", "OUTPUT", "--protocol", "udp", "--dport", "53")

    def name_queries(self, host: Host) -> int:
        """Return the number of DNS queries since `count_name_queries`."""
        return int(_place(host).run(*_TABLES, "--list", "OUTPUT", "1", "--verbose", "--exact", "--numeric").split()[0])

    # -- faults

    @contextmanager
    def cut(self, one: Collection[Host], other: Collection[Host]) -> Iterator[None]:
        """Nothing passes between the two sides inside the block, and nobody is told so."""
        with self.cut_one_way(one, other), self.cut_one_way(other, one):
            yield

    @contextmanager
    def cut_one_way(self, senders: Collection[Host], receivers: Collection[Host]) -> Iterator[None]:
        """What `senders` send does not arrive at `receivers`; the other way all does."""
        sources = ",".join(host.address for host in senders)
        with self._filtered(receivers, "--source", sources, "--jump", "DROP"):
            yield

    @contextmanager
    def cut_ports(self, one: Host, others: Collection[Host], ports: Collection[int]) -> Iterator[None]:
        """Drop the TCP packets between the two sides that come from or go to one of the ports."""
        with self.dropping(one, others, "--protocol", "tcp", "-m", "multiport", "--ports", ",".join(map(str, ports))):
            yield

    @contextmanager
    def delayed(self, one: Host, others: Collection[Host], seconds: float) -> Iterator[None]:
        """Add `seconds` to the round trips between the two sides."""
        sources = ",".join(host.address for host in others)
        with delaying_queue(_place(one), seconds), self._filtered([one], "--source", sources, "--jump", "NFQUEUE"):
            yield

    @contextmanager
    def dropping(self, one: Host, others: Collection[Host], *condition: str) -> Iterator[None]:
        """Drop the packets between the two sides that match a condition of iptables."""
        drop = (*condition, "--jump", "DROP")
        sources = ",".join(host.address for host in others)
        with self._filtered([one], "--source", sources, *drop), self._filtered(others, "--source", one.address, *drop):
            yield

    @contextmanager
    def losing(self, hosts: Collection[Host], share: float) -> Iterator[None]:
        """Drop this share of all packets to these hosts."""
        with self._unbatched(), self._filtered(hosts, *_chance(share), "--jump", "DROP"):
            yield

    @contextmanager
    def losing_between(self, one: Host, others: Collection[Host], share: float) -> Iterator[None]:
        """Drop this share of the packets between the two sides."""
        with self._unbatched(), self.dropping(one, others, *_chance(share)):
            yield

    @contextmanager
    def _unbatched(self) -> Iterator[None]:
        """Make all hosts send single packets, as on a wire. A virtual link otherwise drops 64 KiB at once."""
        places, command = [_place(host) for host in self._hosts], ("ip", "link", "set", "eth0", "gso_max_segs")
        for place in places:
            place.run(*command, "1")
        try:
            yield
        finally:
            for place in places:
                place.run(*command, "65535")

    @contextmanager
    def refusing(self, one: Collection[Host], other: Collection[Host]) -> Iterator[None]:
        """TCP connections between the two sides are reset inside the block, those that there are and new ones."""
        reset = ("--protocol", "tcp", "--jump", "REJECT", "--reject-with", "tcp-reset")
        sources = [",".join(host.address for host in side) for side in (one, other)]
        with (
            self._filtered(other, "--source", sources[0], *reset),
            self._filtered(one, "--source", sources[1], *reset),
        ):
            yield

    @contextmanager
    def _filtered(self, hosts: Collection[Host], *condition: str) -> Iterator[None]:
        """What arrives at these hosts."""
        places = [_place(host) for host in hosts]
        rule = ("INPUT", "--in-interface", "eth0", *condition)
        for place in places:
            place.run(*_TABLES, "--append", *rule)
        try:
            yield
        finally:
            for place in places:
                place.run(*_TABLES, "--delete", *rule)

    @contextmanager
    def slowed(self, hosts: Collection[Host], kilobits: int) -> Iterator[None]:
        """These hosts send no more than so much in a second: half a second of packets waits, more are lost."""
        places = [_place(host) for host in hosts]
        limit = ("tbf", "rate", f"{kilobits}kbit", "burst", "16kb", "latency", "500ms")
        for place in places:
            place.run("tc", "qdisc", "add", "dev", "eth0", "root", *limit)
        try:
            yield
        finally:
            for place in places:
                place.run("tc", "qdisc", "delete", "dev", "eth0", "root")

    def close(self) -> None:
        for host in self._hosts:
            if host.namespace is not None:
                host.namespace.close()
        if self._switch is not None:
            self._switch.close()


@functools.cache
def why_not_isolated() -> str:
    """Why hosts cannot have networks of their own here; "" where they can."""
    if os.geteuid() != 0:
        return "only root can make network namespaces"
    missing = [program for program in ("ip", "iptables") if shutil.which(program) is None]
    if missing:
        return f"{' and '.join(missing)} not installed"
    try:
        trial = Namespace()
    except OSError as error:
        return f"network namespaces cannot be made here: {error.strerror}"
    trial.close()
    return ""


def _chance(share: float) -> tuple[str, ...]:
    return "-m", "statistic", "--mode", "random", "--probability", str(share)


def _place(host: Host) -> Namespace:
    if host.namespace is None:
        raise SkipTest(f"the hosts share one network: {why_not_isolated()}")
    return host.namespace
