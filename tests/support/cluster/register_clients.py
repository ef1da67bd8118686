"""Clients that use objects as registers across several nodes, and record histories for `linearizability`.

They put, compare-and-swap (If-Match), create (If-None-Match), delete, read, and append by read-modify-write. They
contend for a small, frequently changing set of keys.
"""

from __future__ import annotations

import hashlib
import http.client
import itertools
import math
import random
import time
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import replace

from tests.support.crashes.linearizability import ANYTHING, Anything, Operation, State, contradiction
from tests.support.requests.client_threads import ClientThreads
from tests.support.s3_node import App, Reply

BUCKET = "registers"
KEYS = 4
ERA_SECONDS = 8.0
"""After this other keys take their turn."""
PAUSE_SECONDS = 0.02
MORE_BYTES = 80_000
"""Every other key has objects that are too large to lie in the database."""
MAX_VIOLATIONS = 20


class RegisterClients(ClientThreads):
    """`count` threads from `start` to `stop`; each request goes to any of `apps`."""

    def __init__(self, apps: Sequence[App], seed: str, *, count: int, pause_seconds: float = PAUSE_SECONDS) -> None:
        super().__init__(seed, count)
        self._apps = apps
        self._pause_seconds = pause_seconds
        self._began = time.monotonic()
        self._numbers = itertools.count(1)
        self.histories: defaultdict[str, list[Operation]] = defaultdict(list)

    def read_all(self, app: App) -> None:
        """The last word on each key, from a cluster that is well."""
        for key in sorted(self.histories):
            self._read(app, key)

    def assert_linearizable(self) -> int:
        """Check all histories after `stop`, and return the number of operations."""
        problems = []
        for key, history in sorted(self.histories.items()):
            if found := contradiction(history):
                near = [each for each in history if each.began <= found.operation.ended][-30:]
                near.sort(key=lambda each: each.began)
                problems.append(f"{key}: {found}\n  " + "\n  ".join(map(str, near)))
        assert not self.violations, self.violations
        assert not problems, "\n".join(problems)
        return sum(map(len, self.histories.values()))

    def _work(self, seed: str) -> None:
        chance = random.Random(seed)
        steps = [(self._put, 20), (self._swap, 25), (self._claim, 10), (self._delete, 5), (self._read, 40)]
        while not self._stop.wait(self._pause_seconds * chance.random()):
            app = chance.choice(self._apps)
            era, number = int((time.monotonic() - self._began) / ERA_SECONDS), chance.randrange(KEYS)
            try:
                if number < KEYS // 2:
                    self._append(app, f"{era:04}-{number}-list")
                else:
                    [step] = chance.choices(*zip(*steps, strict=True))  # type: ignore[arg-type]
                    step(app, f"{era:04}-{number}-register")
            except Exception as error:
                self._complain(f"{type(error).__name__}: {error}")

    # -- what they do

    def _read(self, app: App, key: str) -> Reply | None:
        """None where it is not known what is there."""
        began = time.monotonic()
        reply = self._ask(app, "read", "GET", key)
        if reply is None or reply.status not in (200, 404):
            return None
        if reply.status == 200 and reply.headers["etag"] != _etag(reply.body):
            self._complain(f"{key}: a body of {_etag(reply.body)} came with the ETag {reply.headers['etag']}")
        self._note(key, began, "read", found=_held(reply))
        return reply

    def _put(self, app: App, key: str) -> None:
        self._write(app, "put", key, self._new_body(key))

    def _claim(self, app: App, key: str) -> None:
        self._write(app, "claim", key, self._new_body(key), {"If-None-Match": "*"}, found=None)

    def _swap(self, app: App, key: str) -> None:
        """Only where something is there."""
        read = self._read(app, key)
        if read is not None and (etag := _held(read)) is not None:
            self._write(app, "swap", key, self._new_body(key), {"If-Match": etag}, found=etag)

    def _append(self, app: App, key: str) -> None:
        read = self._read(app, key)
        if read is None:
            return
        etag = _held(read)
        body = (self._new_body(key) if etag is None else read.body) + f"\n{next(self._numbers)}".encode()
        condition = {"If-None-Match": "*"} if etag is None else {"If-Match": etag}
        self._write(app, "append", key, body, condition, found=etag)

    def _delete(self, app: App, key: str) -> None:
        began = time.monotonic()
        reply = self._ask(app, "delete", "DELETE", key)
        if reply is None or reply.status >= 500:
            self._note(key, began, "delete", ended=math.inf, wrote=None)
        elif reply.status == 204:
            self._note(key, began, "delete", wrote=None)

    def _write(
        self,
        app: App,
        what: str,
        key: str,
        body: bytes,
        condition: Mapping[str, str] | None = None,
        *,
        found: State | Anything = ANYTHING,
    ) -> None:
        """`found`: what must be there for the condition to hold."""
        began, etag = time.monotonic(), _etag(body)
        reply = self._ask(app, what, "PUT", key, body=body, headers=condition or {})
        if reply is None or reply.status >= 500:
            self._note(key, began, what, ended=math.inf, found=found, wrote=etag)
        elif reply.status == 200:
            self._note(key, began, what, found=found, wrote=etag)
        elif reply.status == 412:
            self._note(key, began, what, missed=found)
        elif reply.status == 404:  # nothing is there to match
            self._note(key, began, what, found=None)

    def _new_body(self, key: str) -> bytes:
        more = MORE_BYTES if int(key.split("-")[1]) % 2 else 0
        return f"{next(self._numbers)}".encode() + b"." * more

    # -- what they are told

    def _ask(self, app: App, what: str, method: str, key: str, **more: object) -> Reply | None:
        try:
            reply = app.raw(method, f"/{BUCKET}/{key}", **more)  # type: ignore[arg-type]
        except OSError, http.client.HTTPException:
            reply = None
        with self._lock:
            self.answers[f"{what} {reply.status if reply else 'no answer'}"] += 1
        if reply is not None and reply.status not in (200, 204, 404, 409, 412, 503):
            self._complain(f"{what} {key}: {reply.status} {reply.body[:300]!r}")
        return reply

    def _note(
        self,
        key: str,
        began: float,
        what: str,
        *,
        ended: float | None = None,
        found: State | Anything = ANYTHING,
        missed: State | Anything = ANYTHING,
        wrote: State | Anything = ANYTHING,
    ) -> None:
        operation = Operation(began, time.monotonic(), found, missed, wrote, what)
        with self._lock:
            self.histories[key].append(operation if ended is None else replace(operation, ended=ended))

    def _complain(self, text: str) -> None:
        with self._lock:
            if len(self.violations) < MAX_VIOLATIONS:
                self.violations.append(text)


def _held(read: Reply) -> State:
    return _etag(read.body) if read.status == 200 else None


def _etag(body: bytes) -> str:
    return f'"{hashlib.md5(body).hexdigest()}"'
