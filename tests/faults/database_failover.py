"""A node whose databases' primary dies while clients write. Must not know who promotes the standby."""

from __future__ import annotations

import http.client
import itertools
import os
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from tests.integration.node.conftest import Node
from tests.support.first_app import app_of, first_app
from tests.support.metadata import rows
from tests.support.s3_node import App
from tests.support.waiting import wait_until

BUCKET: Final = "data"
WRITERS: Final = 4
WRITTEN: Final = 100
"""Objects before and after each failover."""


class Writers:
    """Put one object after the other, whatever is answered; `acknowledged` has the keys of those that were stored."""

    def __init__(self, app: App) -> None:
        self.acknowledged: list[str] = []
        self._app = app
        self._numbers = itertools.count()
        self._stopping = threading.Event()
        self._threads = [threading.Thread(target=self._write) for _ in range(WRITERS)]

    def __enter__(self) -> Writers:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopping.set()
        for thread in self._threads:
            thread.join()

    def _write(self) -> None:
        while not self._stopping.is_set():
            key = str(next(self._numbers))
            try:
                status = self._app.raw("PUT", f"/{BUCKET}/{key}", body=key.encode()).status
            except OSError, http.client.HTTPException:
                continue
            if status == 200:
                self.acknowledged.append(key)

    def wait_for_more(self, what: str) -> None:
        enough = len(self.acknowledged) + WRITTEN
        wait_until(lambda: len(self.acknowledged) >= enough, what, 120)


class Survivor:
    """The node."""

    def __init__(self, folder: Path, url: Callable[[str], str]) -> None:
        """`url` names both servers, for a database."""
        self._global_url = url("anvil_global")
        environ = {
            "GLOBAL_DATABASE_URL": self._global_url,
            "REGIONAL_DATABASE_URL": url("anvil_regional"),
            "JWT_SECRET": os.urandom(24).hex(),
            "ANVIL_SECRET_ENCRYPTION_KEY": os.urandom(32).hex(),
            "WORKERS": "2",
        }
        self.node = Node(folder, environ)

    def prepare(self) -> None:
        self.node.wait_ready(300)
        self._app = app_of(self.node, first_app(self.node))
        assert self._app.raw("PUT", f"/{BUCKET}").status == 200

    def check(self, lose_primary: Callable[[], None]) -> None:
        """All that was acknowledged before, during and after is there, and the control plane works."""
        app = self._app
        with Writers(app) as writers:
            writers.wait_for_more("writes go through")
            lose_primary()
            writers.wait_for_more("writes go through again")
        lost = [key for key in writers.acknowledged if app.raw("GET", f"/{BUCKET}/{key}").body != key.encode()]
        assert lost == []
        wait_until(lambda: self._listeners() >= 2, "each worker hears of changes again")
        reply = app.raw("PUT", f"/bucket-{os.urandom(4).hex()}")
        assert reply.status == 200, f"the control plane writes too: {reply}"

    def _listeners(self) -> int:
        name = "anvil invalidation listener"
        [(count,)] = rows(self._global_url, "SELECT count(*) FROM pg_stat_activity WHERE application_name = %s", [name])
        return int(count)


@contextmanager
def survivor(folder: Path, url: Callable[[str], str]) -> Iterator[Survivor]:
    found = Survivor(folder, url)
    try:
        found.prepare()
        yield found
    finally:
        found.node.kill()
