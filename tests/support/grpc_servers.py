"""Serves gRPC services in the test's event loop, with either grpcio's server or the one that a node uses."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from pathlib import Path
from typing import Any

import grpc.aio
import uvicorn
from starlette.responses import Response
from uvicorn.server import ServerState

from anvil_http.grpc.server import GrpcService, start_grpc
from anvil_http.multiplexer import mux_protocol
from dataplane.native.interceptors import native_interceptors
from tests.support.waiting import until

ServeGrpc = Callable[[Path, Sequence[GrpcService]], AbstractAsyncContextManager[grpc.aio.Channel]]
"""Starts a server, given a directory for its Unix socket and the services, and yields a channel to it."""


@asynccontextmanager
async def serve_with_grpcio(folder: Path, services: Sequence[GrpcService]) -> AsyncIterator[grpc.aio.Channel]:
    server = grpc.aio.server(interceptors=native_interceptors())
    for service in services:
        service.add_to(server)
    server.add_insecure_port(f"unix:{folder}/grpc")
    await server.start()
    try:
        async with grpc.aio.insecure_channel(f"unix:{folder}/grpc") as channel:
            yield channel
    finally:
        await server.stop(None)


@asynccontextmanager
async def serve_with_anvil(folder: Path, services: Sequence[GrpcService]) -> AsyncIterator[grpc.aio.Channel]:
    server = await start_grpc(folder / "grpc", services, native_interceptors())
    protocol: Any = mux_protocol(grpc=server.bridge)
    config = uvicorn.Config(Response(status_code=404), http=protocol, ws="none", lifespan="off", log_config=None)
    config.load()
    state = ServerState()
    listener = await asyncio.get_running_loop().create_server(
        lambda: protocol(config=config, server_state=state, app_state={}), "127.0.0.1", 0
    )
    address = f"127.0.0.1:{listener.sockets[0].getsockname()[1]}"
    try:
        async with grpc.aio.insecure_channel(address, options=[("grpc.enable_http_proxy", 0)]) as channel:
            yield channel
    finally:
        listener.close()
        # A closed channel stays connected for as long as a traceback refers to one of its calls.
        connections: list[Any] = list(state.connections)
        for connection in connections:
            connection._transport.abort()
        await server.stop()
        await until(lambda: not state.connections and not state.tasks, "the calls to end")
