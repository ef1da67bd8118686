"""Runs a call that may never return, because it waits for a drive or a server that may hang."""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import Future


def start_in_daemon[Result](name: str, call: Callable[[], Result]) -> Future[Result]:
    """Start `call` in a daemon thread. Unlike a pool's thread, it delays neither other calls nor the shutdown."""
    future: Future[Result] = Future()
    future.set_running_or_notify_cancel()

    def run() -> None:
        try:
            future.set_result(call())
        except Exception as error:
            future.set_exception(error)

    threading.Thread(target=run, name=name, daemon=True).start()
    return future
