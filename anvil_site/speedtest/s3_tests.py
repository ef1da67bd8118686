"""Measures concurrent uploads and downloads of large and small objects."""

from __future__ import annotations

import itertools
import os
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from http.client import HTTPResponse, IncompleteRead
from statistics import median
from typing import Final

from anvil.s3.client import ObjectPath, S3Client
from anvil_site.speedtest.results import Measurement

MAX_OBJECTS: Final = 20_000
SIZES: Final = {"16 MiB objects": 16 << 20, "4 KiB objects": 4 << 10}


@dataclass(frozen=True, slots=True)
class S3Test:
    client: S3Client
    bucket: str
    seconds: float
    concurrency: int
    max_bytes: int
    """The amount of data after which an upload test ends early."""

    def run(self, target: str) -> Iterator[Measurement]:
        """Upload and download the objects of an entry in `SIZES`. Raises the client's errors."""
        size = SIZES[target]
        body, stored = os.urandom(size), list[ObjectPath]()
        if size > self.max_bytes:
            yield Measurement("s3", target, error="the drives are too full for this test")
            return

        def put(number: int) -> None:
            path = ObjectPath(self.bucket, f"{size}/{number}")
            self.client.put(path, body, size, {})
            stored.append(path)

        def get(number: int) -> None:
            self.client.get(stored[number % len(stored)], _discard, {})

        yield self._measure(target, "PUT", put, iter(range(min(MAX_OBJECTS, self.max_bytes // size))))
        yield self._measure(target, "GET", get, itertools.count())

    def _measure(self, target: str, test: str, request: Callable[[int], None], numbers: Iterator[int]) -> Measurement:
        latencies: list[float] = []
        stop, began = threading.Event(), time.monotonic()

        def work() -> None:
            for number in numbers:
                sent_at = time.monotonic()
                request(number)
                latencies.append(time.monotonic() - sent_at)
                if stop.is_set() or time.monotonic() - began >= self.seconds:
                    return

        # An interrupt also waits for the running requests, so that none completes after the cleanup.
        with ThreadPoolExecutor(self.concurrency) as pool:
            try:
                for worker in [pool.submit(work) for _ in range(self.concurrency)]:
                    worker.result()
            finally:
                stop.set()
        rate = len(latencies) / (time.monotonic() - began)
        return Measurement("s3", target, test, rate * SIZES[target], median(latencies), rate)


def _discard(response: HTTPResponse) -> None:
    while response.read(1 << 20):
        pass
    if response.length:
        raise IncompleteRead(b"", response.length)
