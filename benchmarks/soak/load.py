"""The soak test's load generator, which runs one thread per simulated user at a steady total rate.

    python -m benchmarks.soak.load HOST --users 8 --per-second 60        (the key pair in the usual AWS_ variables)

It prints statistics as a JSON line every five seconds. It also answers commands on standard input: `stop` ends the
load, `read` verifies all objects, and `empty` deletes them. It exits when its input closes.
"""

from __future__ import annotations

import argparse
import http.client
import json
import math
import os
import random
import sys
import threading
import time
from collections import Counter
from collections.abc import Sequence
from typing import Any

from benchmarks.soak.s3_client import Endpoint, S3Client
from benchmarks.soak.user import PLAIN, VERSIONED, XML, Material, User, WrongAnswer

TICK_SECONDS = 5.0
MAX_BEHIND_SECONDS = 1.0
"""The longest delay that a user catches up on. This prevents a burst of requests after a stall."""
ERRORS_SHOWN = 20
FAILURES = (WrongAnswer, OSError, http.client.HTTPException)


class Tally:
    """The operations and latencies since the last `take`, and the errors since the start."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._seconds: list[float] = []
        self._operations: Counter[str] = Counter()
        self.errors = 0
        self.error_texts: list[str] = []

    def add(self, operation: str, seconds: float) -> None:
        with self._lock:
            self._operations[operation] += 1
            self._seconds.append(seconds)

    def fail(self, text: str) -> None:
        with self._lock:
            self.errors += 1
            if len(self.error_texts) < ERRORS_SHOWN:
                self.error_texts.append(text)

    def take(self) -> dict[str, Any]:
        with self._lock:
            seconds, self._seconds = sorted(self._seconds), []
            operations, self._operations = self._operations, Counter()
            return {
                "operations": dict(operations),
                "p50_ms": percentile(seconds, 0.50) * 1000,
                "p99_ms": percentile(seconds, 0.99) * 1000,
                "errors": self.errors,
                "error_texts": list(self.error_texts),
            }


def percentile(ordered: Sequence[float], share: float) -> float:
    """Return the nearest-rank percentile for a `share` between 0 and 1, or 0 if there are no values."""
    return ordered[max(0, math.ceil(len(ordered) * share) - 1)] if ordered else 0.0


def run_user(user: User, tally: Tally, stop: threading.Event, every_seconds: float) -> None:
    due = time.monotonic() + random.random() * every_seconds
    while not stop.wait(max(0.0, due - time.monotonic())):
        began = time.monotonic()
        due = max(due, began - MAX_BEHIND_SECONDS) + every_seconds
        try:
            tally.add(user.act(), time.monotonic() - began)
        except FAILURES as error:
            tally.fail(f"{time.strftime('%H:%M:%S')} {type(error).__name__}: {error}")


def make_buckets(client: S3Client) -> None:
    on = f"<VersioningConfiguration {XML}><Status>Enabled</Status></VersioningConfiguration>".encode()
    for answer in (
        client.call("PUT", f"/{PLAIN}"),
        client.call("PUT", f"/{VERSIONED}"),
        client.call("PUT", f"/{VERSIONED}", {"versioning": ""}, body=on),
    ):
        if answer.status != 200:
            raise WrongAnswer(f"a bucket was not made: {answer.status} {answer.body[:300]!r}")


class Load:
    def __init__(self, endpoint: Endpoint, *, users: int, per_second: float, seed: int) -> None:
        material = Material(seed)
        self._client = S3Client(endpoint)
        self._users = [User(number, S3Client(endpoint), material, seed) for number in range(users)]
        self._tally = Tally()
        self._stop = threading.Event()
        self._threads = [
            threading.Thread(target=run_user, args=(user, self._tally, self._stop, users / per_second))
            for user in self._users
        ]

    def start(self) -> None:
        make_buckets(self._client)
        for thread in self._threads:
            thread.start()

    def run_command(self, order: str) -> dict[str, Any]:
        match order:
            case "stop":
                self._stop.set()
                for thread in self._threads:
                    thread.join()
                return self.tick()
            case "read":
                return {"read": sum(user.read_everything() for user in self._users)}
            case "empty":
                for user in self._users:
                    user.remove_everything()
                for bucket in (PLAIN, VERSIONED):
                    answer = self._client.call("DELETE", f"/{bucket}")
                    if answer.status != 204:
                        raise WrongAnswer(f"an empty bucket was not deleted: {answer.status} {answer.body[:300]!r}")
                return {"emptied": True}
        raise ValueError(f"{order!r} is none of stop, read, empty")

    def tick(self) -> dict[str, Any]:
        return {
            "at": time.time(),
            **self._tally.take(),
            "written_bytes": sum(user.written_bytes for user in self._users),
            "bucket_changes": sum(user.bucket_changes for user in self._users),
        }

    @property
    def stopped(self) -> bool:
        return self._stop.is_set()


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("host", help="host:port of the endpoint")
    parser.add_argument("--users", type=int, required=True)
    parser.add_argument("--per-second", type=float, required=True, help="actions of all users together")
    parser.add_argument("--seed", type=int, default=1)
    return parser.parse_args()


def main() -> None:
    options = arguments()
    endpoint = Endpoint(
        options.host, os.environ["AWS_REGION"], os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]
    )
    load = Load(endpoint, users=options.users, per_second=options.per_second, seed=options.seed)
    said = threading.Lock()

    def say(line: dict[str, Any]) -> None:
        with said:
            print(json.dumps(line), flush=True)

    def tell() -> None:
        while not load.stopped:
            time.sleep(TICK_SECONDS)
            if not load.stopped:
                say(load.tick())

    load.start()
    threading.Thread(target=tell, daemon=True).start()
    for line in sys.stdin:
        try:
            say({"done": line.strip(), **load.run_command(line.strip())})
        except FAILURES as error:
            say({"failed": line.strip(), "reason": f"{type(error).__name__}: {error}"})
    load.run_command("stop")


if __name__ == "__main__":
    main()
