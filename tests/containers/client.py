"""An S3 client in a sandbox that never retries, and remembers what it has written."""

from __future__ import annotations

import itertools
import random
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import boto3
from botocore.config import Config

from tests.containers.sandbox import Sandbox

BUCKET = "trial"
_SIZES = (100, 20_000, 300_000, 2_000_000)
_PAUSE_SECONDS = 0.2


class Client:
    def __init__(self, sandbox: Sandbox, url: str, access_key: str, secret_key: str) -> None:
        self.sandbox = sandbox
        self._keys = {"aws_access_key_id": access_key, "aws_secret_access_key": secret_key}
        self._written: dict[str, int] = {}
        self._numbers = itertools.count()
        self.connect(url)

    def connect(self, url: str) -> None:
        config = Config(retries={"total_max_attempts": 1}, connect_timeout=10, read_timeout=60, proxies={})
        self.s3: Any = boto3.client("s3", "us-east-1", endpoint_url=url, config=config, **self._keys)

    def fill(self, count: int = 40) -> None:
        with self.sandbox.network():
            if BUCKET not in [bucket["Name"] for bucket in self.s3.list_buckets()["Buckets"]]:
                self.s3.create_bucket(Bucket=BUCKET)
            for _ in range(count):
                self._write()

    def check_all(self) -> None:
        with self.sandbox.network():
            for key in self._written:
                self._read(key)

    @contextmanager
    def traffic(self, what: str, *, may_fail_over: bool = False) -> Iterator[None]:
        """Read and write during the block. No request may fail, except that a failover may refuse a write with 503."""
        stop, failures, seconds = threading.Event(), [], {"read": [], "write": []}

        def work(kind: str) -> None:
            chance = random.Random(what)
            while not stop.wait(_PAUSE_SECONDS * (1 if kind == "read" else 5)):
                began = time.monotonic()
                try:
                    self._read(chance.choice(list(self._written))) if kind == "read" else self._write()
                except Exception as error:
                    status = (getattr(error, "response", None) or {}).get("ResponseMetadata", {}).get("HTTPStatusCode")
                    failures.append((kind, status, f"{time.strftime('%T')} {error!r}"))
                seconds[kind].append(time.monotonic() - began)

        threads = [threading.Thread(target=work, args=(kind,)) for kind in seconds]
        with self.sandbox.network():
            for thread in threads:
                thread.start()
        try:
            yield
        finally:
            stop.set()
            for thread in threads:
                thread.join()
            counts = ", ".join(
                f"{len(each)} {kind}s of at most {max(each, default=0):.1f} s" for kind, each in seconds.items()
            )
            print(f"{time.strftime('%T')} {what}: {counts}; {len(failures)} failed {failures[:5]}", flush=True)
        assert all(seconds.values()), "the client has not worked"
        assert not [each for each in failures if not (may_fail_over and each[:2] == ("write", 503))]
        self.check_all()

    def _write(self) -> None:
        number = next(self._numbers)
        key, size = f"object-{number}", _SIZES[number % len(_SIZES)]
        self.s3.put_object(Bucket=BUCKET, Key=key, Body=random.Random(key).randbytes(size))
        self._written[key] = size

    def _read(self, key: str) -> None:
        body = self.s3.get_object(Bucket=BUCKET, Key=key)["Body"].read()
        assert body == random.Random(key).randbytes(self._written[key]), f"{key} has other content"
