"""Measures what the clients of two sites notice. It uses only requests that both Anvil and MinIO understand."""

from __future__ import annotations

import http.client
import statistics
import threading
import time
from collections.abc import Callable, Collection, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, closing, contextmanager
from itertools import count, pairwise

from tests.support.identities import allow
from tests.support.minio_admin import add_user, admin
from tests.support.node_process import READY_SECONDS
from tests.support.s3_node import App, signed_headers
from tests.support.waiting import PATIENCE_SECONDS, wait_until

_CUT_SECONDS = (20.0, 3.0, 8.0)
WRITES_PER_SECOND = 10
_STEADY_SECONDS = 30
_STEADY_BODY = bytes(range(256)) * 64
_REVOCATIONS = 5
_POLL_SECONDS = 0.02


class Writer:
    """Writes and reads small objects without a pause, and records when each pair began and ended."""

    def __init__(self, app: App, bucket: str) -> None:
        self.pairs: list[tuple[float, float]] = []
        self.failures: list[str] = []
        self._app, self._bucket, self._stopped = app, bucket, threading.Event()

    @contextmanager
    def running(self) -> Iterator[None]:
        thread = threading.Thread(target=self._run)
        thread.start()
        try:
            yield
        finally:
            self._stopped.set()
            thread.join()

    def watch(self, seconds: float) -> list[float]:
        """Return the times of the pairs during the next seconds, of which there must be at least one."""
        began = time.monotonic()
        wait_until(lambda: self.pairs and self.pairs[-1][0] > began + seconds, "requests go on", READY_SECONDS, 0.2)
        return [end - start for start, end in self.pairs if start > began]

    @property
    def longest_pause(self) -> float:
        return max(later[1] - earlier[1] for earlier, later in pairwise(self.pairs))

    def _run(self) -> None:
        for number in count():
            if self._stopped.is_set():
                return
            began, path, body = time.monotonic(), f"/{self._bucket}/{number % 100}", str(number).encode()
            try:
                answer = self._app.raw("PUT", path, body=body)
                answer = self._app.raw("GET", path) if answer.status == 200 else answer
            except (OSError, http.client.HTTPException) as error:
                self.failures.append(repr(error))
                self._stopped.wait(_POLL_SECONDS)
                continue
            if answer.body == body:
                self.pairs.append((began, time.monotonic()))
            else:
                self.failures.append(f"{answer.status} {answer.body!r}")
                self._stopped.wait(_POLL_SECONDS)


def await_link(app: App, bucket: str) -> None:
    """Wait until the site creates a bucket, which needs the other site in both products."""
    wait_until(lambda: app.raw("PUT", f"/{bucket}").status == 200, "the link is back", READY_SECONDS, 0.2)


def slowdown_in_cuts(writer: Writer, app: App, cut: Callable[[], AbstractContextManager[None]]) -> float:
    """Cut the link several times, and return the median time of a running writer's requests relative to before."""
    before, during = writer.watch(10), []
    for number, seconds in enumerate(_CUT_SECONDS):
        with cut():
            during += writer.watch(seconds)
        await_link(app, f"after-cut-{number}")
    return statistics.median(during) / statistics.median(before)


def revocation_delays(here: App, there: App) -> list[float]:
    """Return the seconds from the response that disables a user here to sending the first refused request there."""

    def revoke(user: App) -> float:
        admin(here, "set-user-status", accessKey=user.access_key, status="disabled")
        return time.monotonic()

    def measure() -> float:
        user = add_user(here, allow("s3:*", resource="arn:aws:s3:::*"))
        remote = App(there.url, there.region, user.access_key, user.secret_key, tls=there.tls)
        wait_until(lambda: remote.raw("GET", "/").status == 200, "the user has arrived")
        with ThreadPoolExecutor(1) as thread:
            began = ended = time.monotonic()
            revocation = thread.submit(revoke, user)
            while remote.raw("GET", "/").status != 403:
                ended = time.monotonic()
                assert ended < began + PATIENCE_SECONDS, "the revocation has not arrived"
        return max(0.0, ended - revocation.result())

    return [measure() for _ in range(_REVOCATIONS)]


def replication_delays(app: App, bucket: str, arrived: Callable[[], Collection[str]]) -> list[float]:
    """Write steadily, and return the seconds from each acknowledgment until `arrived` has the key."""
    total = WRITES_PER_SECOND * _STEADY_SECONDS
    acknowledged: dict[str, float] = {}
    seen: dict[str, float] = {}

    def write() -> None:
        began = time.monotonic()
        for number in range(total):
            time.sleep(max(0.0, began + number / WRITES_PER_SECOND - time.monotonic()))
            reply = app.raw("PUT", f"/{bucket}/{number:04}", body=_STEADY_BODY)
            assert reply.status == 200, reply
            acknowledged[f"{number:04}"] = time.monotonic()

    with ThreadPoolExecutor(1) as thread:
        writing, deadline = thread.submit(write), time.monotonic() + READY_SECONDS
        while not writing.done() or acknowledged.keys() - seen.keys():
            assert time.monotonic() < deadline, f"{len(seen)} of {total} objects have arrived"
            seen = dict.fromkeys(arrived(), time.monotonic()) | seen
            time.sleep(_POLL_SECONDS)
        writing.result()
    return [max(0.0, seen[key] - at) for key, at in acknowledged.items()]


def read_seconds(app: App, path: str) -> float:
    """Return the median time of downloads on one connection, after one that has opened it."""
    took = []
    with closing(http.client.HTTPSConnection(app.url.rpartition("//")[2], context=app.tls, timeout=300)) as connection:
        for _ in range(8):
            began = time.monotonic()
            connection.request("GET", path, headers=signed_headers(app, "GET", path, {}, headers={}))
            response = connection.getresponse()
            assert (response.status, bool(response.read())) == (200, True)
            took.append(time.monotonic() - began)
    return statistics.median(took[1:])
