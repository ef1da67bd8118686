"""A child process of the database agent that serves the connections which the agent has accepted.

Standard input is a socket on which the agent sends connections and routes. The process ends when that socket closes.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import signal
import socket
import sys
from pathlib import Path
from typing import NamedTuple

import uvloop

from anvil_durability.cluster.database.report import AgentReport
from anvil_durability.cluster.database.routing.gate_state import GateState
from anvil_durability.cluster.database.routing.sessions import Entrance, Routes, Sessions
from anvil_durability.cluster.database.routing.tunnel import TlsContexts, TunnelServer
from anvil_durability.cluster.database.state import AGENT_PORT, SERVER_PORT, socket_path
from anvil_durability.cluster.membership import ClusterFiles, Member
from anvil_durability.storage_layout import StorageLayout
from dataplane.runtime.clock import seconds_to_next_multiple

PROTOCOL = "1"
"""The version of the settings, the messages and `GateState`. The package may be upgraded while the agent runs."""
READY = b"R"
_PRIMARY_UNREACHABLE = b"U"
_MESSAGE_BYTES = 1 << 16
_RELOAD_SECONDS = 1.0


class ForwarderSettings(NamedTuple):
    node: Member
    store: str
    sockets: str
    generation: int
    gate_descriptor: int


async def _serve(settings: ForwarderSettings, channel: socket.socket) -> None:
    def report_failure() -> None:
        with contextlib.suppress(OSError):
            channel.send(_PRIMARY_UNREACHABLE)

    tls, gate = TlsContexts(ClusterFiles(StorageLayout(Path(settings.store)))), GateState.map(settings.gate_descriptor)
    local = TunnelServer(
        settings.node,
        socket_path(Path(settings.sockets), SERVER_PORT),
        lambda: AgentReport(settings.generation),
        gate.is_open,
        term=gate.term,
        agent_socket=socket_path(Path(settings.sockets), AGENT_PORT),
    )
    channel.setblocking(False)
    asyncio.get_running_loop().add_reader(channel, _receive, channel, Sessions(tls, local, report_failure))
    with contextlib.suppress(ConnectionError):
        channel.send(READY)
    while True:
        await asyncio.sleep(seconds_to_next_multiple(_RELOAD_SECONDS))
        with contextlib.suppress(OSError):  # The agent reports a failed drive.
            await asyncio.to_thread(tls.reload)


def _receive(channel: socket.socket, sessions: Sessions) -> None:
    try:
        message, descriptors, _, _ = socket.recv_fds(channel, _MESSAGE_BYTES, 1)
    except ConnectionError:
        message = b""
    if not message:
        os._exit(0)  # A normal exit would wait for a thread that reads from a hung drive.
    match json.loads(message, object_hook=lambda fields: Member(**fields)):
        case [port, peer] if descriptors:
            sessions.adopt(Entrance(port, peer), socket.socket(fileno=descriptors[0]))
        case [generation, primary, readers]:
            sessions.reroute(Routes(generation, primary, tuple(readers)))


def main() -> None:
    if sys.argv[1] != PROTOCOL:
        sys.exit(f"The database agent uses forwarder protocol {sys.argv[1]} instead of {PROTOCOL}. Restart the node.")
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)  # A stopping node needs its connections until the agent exits.
    node, *others = json.loads(sys.argv[2])
    uvloop.run(_serve(ForwarderSettings(Member(**node), *others), socket.socket(fileno=sys.stdin.fileno())))


if __name__ == "__main__":
    main()
