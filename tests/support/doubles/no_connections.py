"""Blocks a program's connection attempts and records their destinations."""

from __future__ import annotations

import socket
from typing import Any, NoReturn

import aiohttp
import pytest


def no_connections(monkeypatch: pytest.MonkeyPatch) -> list[Any]:
    """Every connection of the standard library and of aiohttp fails from now on; the list gets the addresses."""
    asked: list[Any] = []

    def refuse(address: Any, *_: object, **__: object) -> NoReturn:
        asked.append(address)
        raise ConnectionRefusedError("no connections in this test")

    async def refuse_lookup(_: object, host: str, port: int, **__: object) -> NoReturn:
        refuse((host, port))

    # aiohttp calls this method before it opens a socket, even for an IP address.
    monkeypatch.setattr(aiohttp.TCPConnector, "_resolve_host", refuse_lookup)
    monkeypatch.setattr(socket, "create_connection", refuse)
    return asked
