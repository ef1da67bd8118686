"""Helpers for tests that run nodes with packing."""

from __future__ import annotations

import random
from collections.abc import Iterator
from contextlib import contextmanager

from tests.support.crashes.crash_load import content
from tests.support.metadata import rows
from tests.support.requests.client_threads import ClientThreads
from tests.support.s3_node import App
from tests.support.waiting import wait_until

PACK_AT_ONCE = {"PACK_AFTER_SECONDS": "0.5", "DELETE_GRACE_SECONDS": "0"}
_UNPACKED = """
    SELECT FROM object_version v LEFT JOIN blob b ON b.id = v.blob_id
    WHERE v.size BETWEEN 1025 AND 1048576 AND (v.body IS NOT NULL OR b.refs = 1)
    """


def wait_until_packed(regional_url: str) -> None:
    wait_until(lambda: not rows(regional_url, _UNPACKED), "all small objects are packed", pause_seconds=0.1)


class Churn(ClientThreads):
    """Overwrites, deletes and reads small objects. Each thread has its own keys, and every request must succeed."""

    BUCKET = "churn"

    def __init__(self, app: App, bodies: dict[str, bytes | None], seed: str, *, write_attempts: int = 1) -> None:
        """`bodies` has the acknowledged content of each key, or None if it is deleted, and is kept up to date."""
        super().__init__(seed, 2)
        self._app, self._bodies, self._write_attempts = app, bodies, write_attempts

    @contextmanager
    def running(self) -> Iterator[None]:
        self.start()
        try:
            yield
        finally:
            self.stop()
        assert self.violations == []

    def check(self, key: str) -> None:
        reply, expected = self._app.raw("GET", f"/{self.BUCKET}/{key}"), self._bodies.get(key)
        assert reply.status == (404 if expected is None else 200), f"{key}: {reply.status}"
        assert expected is None or reply.body == expected, f"{key} has the wrong content"

    def _work(self, seed: str) -> None:
        choices = random.Random(seed)
        try:
            while not self._stop.wait(0.01):
                key = f"{seed[-1]}/{choices.randrange(60)}"
                self.check(key)
                size = choices.choice((0, 500, 3000, 40_000, 150_000))
                body = content(str(choices.random()), size)
                for _ in range(self._write_attempts):
                    reply = self._app.raw("PUT" if size else "DELETE", f"/{self.BUCKET}/{key}", body=body)
                    if reply.status != 503:
                        break
                assert reply.status in (200, 204), reply.body
                self._bodies[key] = body or None
        except (AssertionError, OSError) as error:
            self.violations.append(repr(error))
