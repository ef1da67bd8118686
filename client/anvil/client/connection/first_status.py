"""Why a server refused an upload before its end.

A write that is under way then fails, and grpcio puts INTERNAL in the place of the status that it has received
(https://github.com/grpc/grpc/issues/36066).
"""

from __future__ import annotations

from contextlib import closing, suppress
from typing import Any

import grpc
import grpc.aio


class FirstStatus:
    def __init__(self) -> None:
        self._failure: grpc.aio.AioRpcError | None = None

    def keep(self, call: Any) -> None:
        """For `add_done_callback`. A task would come too late, and a call that is done tells its status at once."""
        with closing(self._read(call)) as reading, suppress(StopIteration):
            reading.send(None)

    async def _read(self, call: Any) -> None:
        code = await call.code()
        if code not in (grpc.StatusCode.OK, grpc.StatusCode.CANCELLED):
            trailers, details = await call.trailing_metadata(), await call.details()
            self._failure = grpc.aio.AioRpcError(code, grpc.aio.Metadata(), trailers, details, None)

    def in_place_of(self, error: grpc.aio.AioRpcError) -> grpc.aio.AioRpcError:
        """`error`: what the call has raised in the end."""
        return self._failure if self._failure is not None and error.code() is grpc.StatusCode.INTERNAL else error
