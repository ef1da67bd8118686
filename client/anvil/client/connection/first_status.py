"""Preserves the status with which a server rejects an unfinished upload.

The write in progress then fails, and grpcio replaces the received status with INTERNAL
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
        """Record the status of a finished call. Pass this method to `add_done_callback`.

        It runs synchronously, because a task would run too late and a finished call returns its status immediately.
        """
        with closing(self._read(call)) as reading, suppress(StopIteration):
            reading.send(None)

    async def _read(self, call: Any) -> None:
        code = await call.code()
        if code not in (grpc.StatusCode.OK, grpc.StatusCode.CANCELLED):
            trailers, details = await call.trailing_metadata(), await call.details()
            self._failure = grpc.aio.AioRpcError(code, grpc.aio.Metadata(), trailers, details, None)

    def in_place_of(self, error: grpc.aio.AioRpcError) -> grpc.aio.AioRpcError:
        """Return the recorded failure if grpcio replaced it with INTERNAL, and otherwise `error`."""
        return self._failure if self._failure is not None and error.code() is grpc.StatusCode.INTERNAL else error
