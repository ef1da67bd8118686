"""Connects a command to the cluster's database and its agents, whether or not the local node is running."""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import shutil
import socket
import tempfile
import time
from collections.abc import Iterable
from pathlib import Path

from anvil_durability.cluster.database.report import AgentReport
from anvil_durability.cluster.database.router import NO_PRIMARY, Router
from anvil_durability.cluster.database.state import (
    HOLD_SECONDS,
    PRIMARY_PORT,
    DatabaseFiles,
    DatabaseState,
    socket_path,
)
from anvil_durability.cluster.database.tunnel import CONNECTION_ERRORS, TlsContexts, open_tunnel, request_report
from anvil_durability.cluster.membership import ClusterFiles, Member, require_membership
from anvil_durability.storage_layout import StorageError, StorageLayout


def find_router(layout: StorageLayout) -> Path:
    """Return the socket directory of the node's router, or start one in this process. Raises `StorageError`."""
    files = DatabaseFiles(layout)
    with socket.socket(socket.AF_UNIX) as probe:
        if files.available.exists() and probe.connect_ex(str(socket_path(files.sockets, PRIMARY_PORT))) == 0:
            return files.sockets
    directory = Path(tempfile.mkdtemp(prefix="anvil-"))
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    router = Router(TlsContexts(ClusterFiles(layout)), directory, DatabaseState.load(layout).generation)
    atexit.register(router.close)
    router.configure(known_hosts(layout), {})
    deadline = time.monotonic() + HOLD_SECONDS
    while router.primary is None:
        if time.monotonic() >= deadline or (router.has_polled_all and not router.reports):
            raise StorageError(NO_PRIMARY)
        time.sleep(0.05)
    return directory


def known_hosts(layout: StorageLayout) -> set[Member]:
    return {*DatabaseState.load(layout).hosts, *require_membership(layout).database_members}


def collect_reports(layout: StorageLayout, members: Iterable[Member]) -> dict[Member, AgentReport]:
    """Return the reports of the members that respond."""
    tls = TlsContexts(ClusterFiles(layout))
    reports: dict[Member, AgentReport] = {}

    async def ask(member: Member) -> None:
        with contextlib.suppress(*CONNECTION_ERRORS):
            stream = await open_tunnel(tls, member, "report")
            try:
                reports[member] = await request_report(stream)
            finally:
                stream[1].transport.abort()

    async def ask_all() -> None:
        await asyncio.gather(*map(ask, members))

    asyncio.run(ask_all())
    return reports
