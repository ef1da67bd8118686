"""The background thread and event loop shared by all blocking clients in a process.

gRPC's blocking API is not used because it starts a thread per upload and would require implementing every operation
twice.
"""

from __future__ import annotations

import asyncio
import os
import threading
from collections.abc import Coroutine
from typing import Any

_lock = threading.Lock()
_loop: asyncio.AbstractEventLoop | None = None
_forked = False


def run_in_loop[T](work: Coroutine[Any, Any, T]) -> T:
    """Run `work` in the background loop and block until it returns. An interrupt (Ctrl-C) cancels it."""
    try:
        loop = _running_loop()
    except RuntimeError:
        work.close()
        raise
    future = asyncio.run_coroutine_threadsafe(work, loop)
    try:
        return future.result()
    except BaseException:
        future.cancel()
        raise


def _running_loop() -> asyncio.AbstractEventLoop:
    global _loop  # noqa: PLW0603 - one for the process, like the thread
    if _loop is None:
        with _lock:
            if _forked:
                raise RuntimeError(
                    "this process was forked from one that had used an Anvil client, and gRPC does not survive that: "
                    "use clients only in the children, or start them with the method 'spawn'"
                )
            if _loop is None:
                loop = asyncio.new_event_loop()
                threading.Thread(target=loop.run_forever, name="anvil-client", daemon=True).start()
                _loop = loop
    return _loop


def _after_fork() -> None:
    global _loop, _lock, _forked  # noqa: PLW0603
    _forked = _forked or _loop is not None
    _loop, _lock = None, threading.Lock()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
