"""What a node says and does where its ports are taken. No sockets: the kernel's answer is a stand-in."""

from __future__ import annotations

import errno
import socket
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from anvil_site.configuration.option_kinds import ListenAddress
from anvil_site.node.processes.sockets import BindFailed, bind, bind_console


@pytest.fixture
def take(monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[..., None]]:
    """`take(50052, ...)`: these ports are another program's."""
    taken: set[int] = set()

    class Socket:
        def __init__(self, *_: Any) -> None:
            self._name = ("", 0)

        def bind(self, name: tuple[str, int]) -> None:
            if name[1] in taken:
                raise OSError(errno.EADDRINUSE, "Address already in use")
            self._name = name

        def getsockname(self) -> tuple[str, int]:
            return self._name

        def setsockopt(self, *_: Any) -> None: ...

        def set_inheritable(self, _: bool) -> None: ...

        def close(self) -> None: ...

    monkeypatch.setattr(socket, "socket", Socket)
    yield lambda *ports: taken.update(ports)


def test_a_console_that_nobody_placed_gives_way(take: Callable[..., None]) -> None:
    take(50052, 50053)
    assert bind_console(ListenAddress("127.0.0.1", 50052), is_default=True).address == ListenAddress("127.0.0.1", 50054)
    with pytest.raises(BindFailed, match="ADMIN_LISTEN_ADDR"):
        bind_console(ListenAddress("127.0.0.1", 50052), is_default=False)


def test_who_wants_the_console_s_port_is_told_whose_it_is(take: Callable[..., None]) -> None:
    take(50052, 8000)
    with pytest.raises(BindFailed) as refused:
        bind(ListenAddress("127.0.0.1", 50052), "API_LISTEN_ADDR")
    assert "has its console at 127.0.0.1:50052" in str(refused.value)
    assert "ADMIN_LISTEN_ADDR=127.0.0.1:50072" in str(refused.value)
    assert "add 50052 to the sysctl net.ipv4.ip_local_reserved_ports" in str(refused.value)
    with pytest.raises(BindFailed, match=r"in use\. Name a free address of this machine in API_LISTEN_ADDR\.$"):
        bind(ListenAddress("127.0.0.1", 8000), "API_LISTEN_ADDR")
