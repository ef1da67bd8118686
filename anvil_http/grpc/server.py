"""Starts and stops the gRPC services that a worker serves on the shared port.

Anvil's services run directly in the worker's event loop. Health and reflection are served by grpcio on a Unix socket.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Protocol, cast

import grpc.aio
from grpc._cython import cygrpc  # type: ignore[attr-defined]
from grpc_health.v1 import health_pb2, health_pb2_grpc
from grpc_health.v1._async import HealthServicer
from grpc_health.v1.health import SERVICE_NAME as HEALTH_NAME
from grpc_reflection.v1alpha import reflection

from anvil_http.grpc.bridge import GrpcBridge
from anvil_http.grpc.calls import ServicerRegistry
from anvil_http.grpc.region_channels import channel_options, message_options
from anvil_http.limits import ListenerLimits

logger = logging.getLogger("anvil_http.grpc.server")

UNIX_PATH_BYTES = 107
"""The kernel's limit on the path of a unix socket."""
WATCH_GRACE_SECONDS = 0.25


class GrpcService(Protocol):
    """A gRPC service to register. `name` is fully qualified, as in `package.GrpcService`."""

    @property
    def name(self) -> str: ...

    @property
    def add_to(self) -> Callable[[grpc.aio.Server], None]: ...


class GrpcServer:
    """A running gRPC server. Pass `bridge` to `mux_protocol`, and call `stop` after uvicorn's last stream ends."""

    def __init__(
        self,
        server: grpc.aio.Server,
        channel: grpc.aio.Channel,
        health: HealthServicer,
        names: Sequence[str],
        bridge: GrpcBridge,
    ) -> None:
        self._server = server
        self._channel = channel
        self._health = health
        self._names = names
        self.bridge = bridge

    async def set_serving(self, serving: bool) -> None:
        """Set the status that grpc.health.v1 reports for the server and each service."""
        state = health_pb2.HealthCheckResponse
        for name in ("", *self._names):
            await self._health.set(name, state.SERVING if serving else state.NOT_SERVING)

    async def drain(self) -> None:
        """Report NOT_SERVING to health checks from now on, while continuing to serve calls."""
        await self._health.enter_graceful_shutdown()

    def end_watches(self) -> None:
        """End all watches after a short delay, which lets health watchers receive the drain status first."""
        asyncio.get_running_loop().call_later(WATCH_GRACE_SECONDS, self.bridge.end_watches)

    async def stop(self, grace_seconds: float = 0.0) -> None:
        """Stop the server, cancelling calls that do not finish within `grace_seconds`."""
        await self.drain()
        await self._channel.close(grace_seconds)
        await self._server.stop(grace_seconds)


def _is_worth_logging(record: logging.LogRecord) -> bool:
    """Return False for grpcio's failure to reply to a call that has just been cancelled, which any client can cause."""
    return not (record.exc_info and isinstance(record.exc_info[1], cygrpc.ExecuteBatchError))


def _listen(server: grpc.aio.Server, socket_path: Path) -> None:
    socket_path.unlink(missing_ok=True)  # A killed worker leaves its socket behind.
    if not server.add_insecure_port(f"unix:{socket_path}"):
        raise OSError(f"cannot listen on the gRPC socket {socket_path}")
    socket_path.chmod(0o600)


async def start_grpc(
    socket_path: Path,
    services: Sequence[GrpcService],
    interceptors: Sequence[grpc.aio.ServerInterceptor[Any, Any]] = (),
    limits: ListenerLimits | None = None,
) -> GrpcServer:
    """Start the gRPC server.

    Call this in uvicorn's event loop, with `socket_path` in a directory that only this user can access.
    """
    limits = limits or ListenerLimits()
    if len(bytes(socket_path)) > UNIX_PATH_BYTES:
        raise ValueError(
            f"the path of the gRPC socket, {socket_path}, has {len(bytes(socket_path))} bytes; the kernel allows "
            f"{UNIX_PATH_BYTES}: choose a shorter directory"
        )
    logging.getLogger(cygrpc.__name__).addFilter(_is_worth_logging)
    server = grpc.aio.server(
        interceptors=list(interceptors), options=[*message_options(limits), ("grpc.so_reuseport", 0)]
    )
    health = HealthServicer()
    health_pb2_grpc.add_HealthServicer_to_server(health, server)
    servicers = ServicerRegistry(interceptors)
    for service in services:
        service.add_to(cast("grpc.aio.Server", servicers))
    names = [service.name for service in services if service.name]
    reflection.enable_server_reflection([*names, HEALTH_NAME, reflection.SERVICE_NAME], server)
    _listen(server, socket_path)
    await server.start()
    channel = grpc.aio.insecure_channel(f"unix:{socket_path}", options=channel_options(limits))
    running = GrpcServer(server, channel, health, [*names, HEALTH_NAME], GrpcBridge(channel, servicers, limits))
    await running.set_serving(True)
    return running
