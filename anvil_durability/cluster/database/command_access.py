"""Connects a command to the cluster's database and its agents, whether or not the local node is running."""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import json
import shutil
import socket
import tempfile
import time
from collections.abc import Awaitable, Callable, Iterable
from pathlib import Path
from typing import Any

from anvil_durability.cluster.database.copies import WalEnd
from anvil_durability.cluster.database.home_route import open_home_router
from anvil_durability.cluster.database.report import AgentReport
from anvil_durability.cluster.database.routing.relay import Stream
from anvil_durability.cluster.database.routing.router import Router
from anvil_durability.cluster.database.routing.sessions import NO_PRIMARY
from anvil_durability.cluster.database.routing.tunnel import CONNECTION_ERRORS, TlsContexts, open_tunnel, request_report
from anvil_durability.cluster.database.state import (
    HOLD_SECONDS,
    HOME_PORT,
    PRIMARY_PORT,
    DatabaseFiles,
    DatabaseState,
    socket_path,
)
from anvil_durability.cluster.home import HomeRecord
from anvil_durability.cluster.membership import ClusterFiles, HomeFiles, Member, require_membership
from anvil_durability.cluster.renewal import explain_refusal
from anvil_durability.storage_layout import StorageError, StorageLayout
from dataplane.runtime.system_limits.scratch_space import directory_for_sockets

_INSPECTION_SECONDS = 300.0


def find_router(layout: StorageLayout) -> Path:
    """Return the socket directory of the node's router, or start one in this process. Raises `StorageError`."""
    files = DatabaseFiles(layout)
    if files.available.exists() and _is_listening(files.sockets, PRIMARY_PORT):
        return files.sockets
    directory = _temporary_directory()
    router = Router(TlsContexts(ClusterFiles(layout)), directory, DatabaseState.load(layout).generation)
    router.configure(known_hosts(layout), {})
    deadline = time.monotonic() + HOLD_SECONDS
    while router.primary is None:
        if time.monotonic() >= deadline or (router.has_polled_all and not router.reports):
            router.close()
            raise StorageError(explain_refusal(layout, known_hosts(layout) - router.reports.keys()) or NO_PRIMARY)
        time.sleep(0.05)
    atexit.register(router.close)
    return directory


def find_home_router(layout: StorageLayout) -> Path:
    """Return the directory of a guest's router for the global database, as `find_router` does. A cut is no error."""
    if _is_listening(sockets := DatabaseFiles(layout).sockets, HOME_PORT):
        return sockets
    if refusal := HomeRecord.load(layout).refusal:
        raise StorageError(refusal)
    if not HomeFiles(layout).certificate.exists():
        raise StorageError("This node has not reached the global database yet. Start it with `anvil serve`.")
    directory = _temporary_directory()
    atexit.register(open_home_router(layout, directory, TlsContexts(HomeFiles(layout))).close)
    return directory


def _is_listening(directory: Path, port: int) -> bool:
    with socket.socket(socket.AF_UNIX) as probe:
        return probe.connect_ex(str(socket_path(directory, port))) == 0


def _temporary_directory() -> Path:
    directory = Path(tempfile.mkdtemp(prefix="anvil-", dir=directory_for_sockets()))
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    return directory


def known_hosts(layout: StorageLayout) -> set[Member]:
    return {*DatabaseState.load(layout).hosts, *require_membership(layout).database_members}


def collect_reports(layout: StorageLayout, members: Iterable[Member]) -> dict[Member, AgentReport]:
    """Return the reports of the members that respond."""
    return _ask_all(layout, members, "report", request_report)


def collect_wal_ends(layout: StorageLayout, members: Iterable[Member]) -> dict[Member, WalEnd]:
    """Return the end of the newest copy on each member that responds and has this node's generation."""

    async def read(stream: Stream) -> WalEnd:
        async with asyncio.timeout(_INSPECTION_SECONDS):
            return WalEnd(*json.loads(await stream[0].readline()))

    return _ask_all(layout, members, "newest-copy", read)


def run_query(
    layout: StorageLayout, members: Iterable[Member], query: str, receive: Callable[[Any], None]
) -> set[Member]:
    """Pass each answer of the members' agents to `receive`, and return the members that have answered in full."""

    async def read(stream: Stream) -> None:
        while (line := await asyncio.wait_for(stream[0].readuntil(), _INSPECTION_SECONDS)) != b"\n":
            receive(json.loads(line))

    return set(_ask_all(layout, members, query, read))


def _ask_all[T](
    layout: StorageLayout, members: Iterable[Member], service: str, read: Callable[[Stream], Awaitable[T]]
) -> dict[Member, T]:
    tls, generation = TlsContexts(ClusterFiles(layout)), DatabaseState.load(layout).generation
    answers: dict[Member, T] = {}

    async def ask(member: Member) -> None:
        with contextlib.suppress(*CONNECTION_ERRORS):
            stream = await open_tunnel(tls, member, service, generation)
            try:
                answers[member] = await read(stream)
            finally:
                stream[1].transport.abort()

    async def ask_all() -> None:
        await asyncio.gather(*map(ask, members))

    asyncio.run(ask_all())
    return answers
