"""A client that watches a node while its processes are killed is told every acknowledged change, in order."""

from __future__ import annotations

import random
import threading
from contextlib import closing
from pathlib import Path

import pytest

from anvil.s3.endpoints import Endpoint
from anvil.s3.request_signing import Credential
from anvil_cli.s3.watch import follow_events
from tests.faults.crash_targets import Target, kill
from tests.integration.node.conftest import Node
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

KILLS = (Target.WORKER, Target.POSTGRES, Target.WORKER)
KEYS = 3


def test_nothing_is_missed_over_kills(tmp_path: Path) -> None:
    node = Node(tmp_path / "node")
    try:
        node.wait_ready()
        given, url = node.credentials, node.description["api_url"]
        s3 = node.s3()
        s3.create_bucket(Bucket="watched")
        s3.put_object(Bucket="watched", Key="first")
        credential = Credential(given["AWS_ACCESS_KEY_ID"], given["AWS_SECRET_ACCESS_KEY"])
        caller = Endpoint(url, given["AWS_REGION"], credential)
        told: list[tuple[str, str]] = []
        begun = threading.Event()

        def watch() -> None:
            with closing(follow_events(caller, "watched", [("events", "s3:*"), ("initial", "true")], "")) as events:
                for event in events:
                    begun.set()
                    if event.kind == "change":
                        if event.data["s3"]["object"]["key"] == "last":
                            return
                        told.append((event.data["s3"]["object"]["key"], event.data["s3"]["object"]["eTag"]))

        watcher = threading.Thread(target=watch, daemon=True)
        watcher.start()
        assert begun.wait(60)
        written: list[tuple[str, str]] = []

        def put(number: int) -> bool:
            key = f"k{number % KEYS}"
            try:
                written.append((key, s3.put_object(Bucket="watched", Key=key, Body=b"%d" % number)["ETag"].strip('"')))
            except Exception:
                return False  # what a killed process had in hand; the same number is tried again
            return True

        chance, number = random.Random(1), 0
        for target in (*KILLS, None):
            for _ in range(20):
                number += 1
                wait_until(lambda number=number: put(number), "a put is acknowledged")
            if target is not None:
                kill(target, node, chance)
        # The watcher must end here. It reconnects forever, also to a later test's server that gets the node's port.
        s3.put_object(Bucket="watched", Key="last")
        wait_until(lambda: not watcher.is_alive(), "the last change is told")
        assert set(written) <= set(told)
        for key in {key for key, _ in written}:
            order = [etag for told_key, etag in dict.fromkeys(told) if told_key == key]
            assert order == [etag for written_key, etag in written if written_key == key]
    finally:
        node.kill()
