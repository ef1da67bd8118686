"""Clients that write while drives are lost, and a check that exactly what was acknowledged is there afterwards."""

from __future__ import annotations

import hashlib
import random
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from botocore.exceptions import BotoCoreError, ClientError

from tests.support.s3_node import App
from tests.support.waiting import wait_until

BUCKET = "drives"
KINDS = ("small", "large", "conditional", "iam")
_KEYS_OF_A_KIND = 40
_ABSENT = "absent"
_FAILURES = (BotoCoreError, ClientError)


class DriveLoad:
    """Each kind of write has one client and its own keys, so the last acknowledged state of a key is known."""

    def __init__(self, app: App, seed: int = 1) -> None:
        self._app = app
        self._chances = {kind: random.Random(f"{seed} {kind}") for kind in KINDS}
        self._s3 = app.s3(read_timeout=15, connect_timeout=5)
        self._iam = app.client("iam")
        self._possible: dict[str, set[str]] = {}
        """The ETags that each object may have. A request without a response leaves two."""
        self._access_keys: dict[str, tuple[App, bool | None]] = {}
        """By user name, with whether the key must work; None after a request without a response."""
        self._users = 0
        self._wrong: list[str] = []
        self.acknowledged: Counter[str] = Counter()
        self._s3.create_bucket(Bucket=BUCKET)

    @contextmanager
    def running(self) -> Iterator[None]:
        """Write during the block. Each client has had acknowledgements when it begins."""
        stop = threading.Event()
        threads = [threading.Thread(target=self._run, args=(kind, stop)) for kind in KINDS]
        for thread in threads:
            thread.start()
        try:
            self.wait_for_writes()
            yield
        finally:
            stop.set()
            for thread in threads:
                thread.join()

    def wait_for_writes(self, count: int = 5) -> None:
        before = self.acknowledged.copy()
        wait_until(lambda: all(self.acknowledged[kind] >= before[kind] + count for kind in KINDS), "writes succeed")

    def write_some(self) -> None:
        with self.running():
            pass

    def check(self) -> None:
        """Read everything. Call it while no client runs."""
        assert not self._wrong
        for key, possible in self._possible.items():
            found = self._read(key)
            assert found in possible, f"{key} is {found}, and the acknowledged state is {possible}"
            self._possible[key] = {found}
        listed = {entry["Key"] for entry in self._s3.list_objects_v2(Bucket=BUCKET).get("Contents", [])}
        assert listed == {key for key, possible in self._possible.items() if possible != {_ABSENT}}
        for user, (app, must_work) in self._access_keys.items():
            works = b"InvalidAccessKeyId" not in app.raw("GET", "/").body
            assert must_work in (None, works), f"the access key of {user} {'works' if works else 'is unknown'}"

    def _read(self, key: str) -> str:
        try:
            return _etag(self._s3.get_object(Bucket=BUCKET, Key=key)["Body"].read())
        except ClientError as error:
            assert error.response["Error"]["Code"] == "NoSuchKey", f"{key}: {error}"
            return _ABSENT

    def _run(self, kind: str, stop: threading.Event) -> None:
        step: Callable[[str], None] = self._change_iam if kind == "iam" else self._change_object
        while not stop.is_set():
            try:
                step(kind)
            except _FAILURES:
                stop.wait(0.1)
            else:
                self.acknowledged[kind] += 1
                stop.wait(0.1 if kind in ("iam", "large") else 0.0)

    def _change_object(self, kind: str) -> None:
        chance = self._chances[kind]
        key = f"{kind}-{chance.randrange(_KEYS_OF_A_KIND)}"
        possible = self._possible.setdefault(key, {_ABSENT})
        if chance.random() < 0.2:
            possible.add(_ABSENT)
            self._s3.delete_object(Bucket=BUCKET, Key=key)
            self._possible[key] = {_ABSENT}
            return
        body = chance.randbytes(chance.randrange(70_000, 1_500_000) if kind == "large" else chance.randrange(1, 9000))
        condition: dict[str, Any] = {}
        if kind == "conditional" and len(possible) == 1:
            [etag] = possible
            condition = {"IfNoneMatch": "*"} if etag == _ABSENT else {"IfMatch": etag}
        possible.add(_etag(body))
        try:
            self._s3.put_object(Bucket=BUCKET, Key=key, Body=body, **condition)
        except ClientError as error:
            if error.response["ResponseMetadata"]["HTTPStatusCode"] < 500:
                self._wrong.append(f"{key} with {condition}: {error}")
            raise
        self._possible[key] = {_etag(body)}

    def _change_iam(self, kind: str) -> None:
        working = [user for user, (_, must_work) in self._access_keys.items() if must_work]
        if working and self._chances[kind].random() < 0.4:
            app, _ = self._access_keys[working[0]]
            self._access_keys[working[0]] = app, None
            self._iam.delete_access_key(UserName=working[0], AccessKeyId=app.access_key)
            self._access_keys[working[0]] = app, False
            return
        self._users += 1
        user = f"user-{self._users}"
        self._iam.create_user(UserName=user)
        self._access_keys[user] = self._app.with_key(self._iam.create_access_key(UserName=user)["AccessKey"]), True


def _etag(body: bytes) -> str:
    return f'"{hashlib.md5(body).hexdigest()}"'
