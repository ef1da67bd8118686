"""Simulates hosts as network namespaces on a virtual switch that can partition them.

The hosts, the switch and the test clients use private namespaces, so the machine's network is unaffected. The kernel
removes a namespace when its last user exits. Without root, hosts are loopback addresses and cannot be partitioned.
"""

from __future__ import annotations

import ctypes
import functools
import itertools
import os
import shutil
import subprocess
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import pytest

_CLONE_NEWNET = 0x40000000
_OWN = "/proc/thread-self/ns/net"
_SUBNET = "10.77.0"
_TABLES = ("iptables", "--wait")

_libc = ctypes.CDLL(None, use_errno=True)


class Namespace:
    """A network of its own, with nothing but a loopback interface."""

    def __init__(self) -> None:
        home = os.open(_OWN, os.O_RDONLY)
        try:
            _check(_libc.unshare(_CLONE_NEWNET))
            self._descriptor = os.open(_OWN, os.O_RDONLY)
        finally:
            _check(_libc.setns(home, _CLONE_NEWNET))
            os.close(home)
        self.run("ip", "link", "set", "lo", "up")

    @property
    def path(self) -> str:
        return f"/proc/{os.getpid()}/fd/{self._descriptor}"

    @contextmanager
    def entered(self) -> Iterator[None]:
        """The calling thread is there inside the block, with all processes and threads that it starts."""
        home = os.open(_OWN, os.O_RDONLY)
        _check(_libc.setns(self._descriptor, _CLONE_NEWNET))
        try:
            yield
        finally:
            _check(_libc.setns(home, _CLONE_NEWNET))
            os.close(home)

    def run(self, *command: str) -> None:
        with self.entered():
            subprocess.run(command, check=True, capture_output=True, text=True)

    def processes(self) -> list[int]:
        """Return the processes that were started in this namespace, including daemons that have left their parent."""
        identity, found = os.fstat(self._descriptor), []
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                if int(process.name) != os.getpid() and os.path.samestat((process / "ns/net").stat(), identity):
                    found.append(int(process.name))
        return found

    def close(self) -> None:
        os.close(self._descriptor)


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

    def __init__(self) -> None:
        self._numbers = itertools.count(1)
        self._hosts: list[Host] = []
        self._switch = None if why_not_isolated() else Namespace()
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
    def losing(self, hosts: Collection[Host], share: float) -> Iterator[None]:
        """`share` of all packets to these hosts get lost."""
        chance = ("-m", "statistic", "--mode", "random", "--probability", str(share))
        with self._filtered(hosts, *chance, "--jump", "DROP"):
            yield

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


def _place(host: Host) -> Namespace:
    if host.namespace is None:
        pytest.skip(f"the hosts share one network: {why_not_isolated()}")
    return host.namespace


def _check(result: int) -> None:
    if result != 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code))
