"""A node can do without its read replica and its Redis: both are killed under load and come back. Nobody retries."""

from __future__ import annotations

import json
import os
import re
import threading
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from itertools import count
from operator import sub
from pathlib import Path

import httpx
import psycopg
import pytest

from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE
from tests.integration.node.conftest import Node
from tests.support.first_app import app_of, first_app
from tests.support.ports import free_ports
from tests.support.programs.redis_server import redis_server
from tests.support.programs.server_pair import ServerPair, server_pair
from tests.support.s3_node import App
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.slow]

BUCKET = "data"
WRITERS = 3
STEPS_BETWEEN = 10
"""So many does each client make between two events."""
SIGN_INS_A_MINUTE = 10


def write_and_list(app: App, writer: int, number: int) -> None:
    """Each writer has one object at a time, and lists it at once."""
    assert app.raw("PUT", f"/{BUCKET}/{writer}/{number}", body=b"x").status == 200
    assert app.raw("DELETE", f"/{BUCKET}/{writer}/{number - 1}").status == 204
    listing = app.raw("GET", f"/{BUCKET}", f"list-type=2&prefix={writer}/")
    assert (listing.status, re.findall(r"<Key>(.*?)</Key>", listing.body.decode())) == (200, [f"{writer}/{number}"])


def guess(api: httpx.Client, statuses: Counter[int], _number: int) -> None:
    """Attempts to sign in are what Redis counts. One without a password costs no hash."""
    statuses[api.post("/api/v1/token/", json={"username": "ada"}).status_code] += 1


def answered_by_replica(node: Node) -> float:
    text = node.get("/metrics")[1].decode()
    [found] = re.findall(r'^anvil_database_replica_reads_total\{\w+="replica"\} (\S+)', text, re.MULTILINE)
    return float(found)


def options_for(pair: ServerPair, redis_port: int) -> dict[str, str]:
    return {
        "GLOBAL_DATABASE_URL": pair.primary.local_url(GLOBAL_DATABASE),
        "REGIONAL_DATABASE_URL": pair.primary.local_url(REGIONAL_DATABASE),
        "REGIONAL_DATABASE_REPLICA_URL": pair.standby.local_url(REGIONAL_DATABASE),
        "CACHE_BACKEND": "redis",
        "REDIS_URL": f"redis://127.0.0.1:{redis_port}/0",
        "JWT_SECRET": os.urandom(24).hex(),
        "ANVIL_SECRET_ENCRYPTION_KEY": os.urandom(32).hex(),
        "CLUSTER_LISTEN_ADDR": "/ip4/127.0.0.1/udp/0/quic-v1",
        "WORKERS": "1",
    }


def test_no_request_fails_and_no_listing_is_stale(tmp_path: Path) -> None:
    with ExitStack() as stack:
        pair = stack.enter_context(server_pair(tmp_path, synchronous=False, migrated=True))
        [redis_port] = free_ports(1)
        redis = stack.enter_context(redis_server(tmp_path, redis_port))
        node = Node(tmp_path / "node", options_for(pair, redis_port))
        stack.callback(node.kill)
        node.wait_ready()
        app = app_of(node, first_app(node))
        assert app.raw("PUT", f"/{BUCKET}").status == 200
        api = stack.enter_context(
            httpx.Client(base_url=node.description["admin_url"].partition("/admin")[0], timeout=60)
        )
        statuses = Counter[int]()
        steps = [*(partial(write_and_list, app, writer) for writer in range(WRITERS)), partial(guess, api, statuses)]
        done, stop = [0] * len(steps), threading.Event()

        def repeat(client: int) -> None:
            for number in count(1):
                if stop.is_set():
                    return
                steps[client](number)
                done[client] = number

        threads = stack.enter_context(ThreadPoolExecutor(len(steps)))
        stack.callback(stop.set)
        clients = [threads.submit(repeat, client) for client in range(len(steps))]

        def under_load(condition: Callable[[], bool], what: str) -> None:
            wait_until(lambda: any(client.done() for client in clients) or condition(), what, pause_seconds=0.1)
            for client in clients:
                if client.done():
                    client.result()

        def go_on(condition: Callable[[], bool], what: str) -> None:
            under_load(condition, what)
            before = list(done)
            under_load(lambda: min(map(sub, done, before, strict=True)) >= STEPS_BETWEEN, "all clients go on")

        def said(text: str) -> bool:
            return text in node.log.read_text()

        go_on(lambda: answered_by_replica(node) > 0 and statuses[429] > 0, "the replica answers, Redis counts")
        pair.standby.kill()
        redis.kill()
        go_on(lambda: statuses[400] >= 2 * SIGN_INS_A_MINUTE, "the worker counts attempts by itself")
        assert said("Redis does not answer")
        by_replica = answered_by_replica(node)
        pair.standby.start()
        redis.start_again()
        go_on(lambda: answered_by_replica(node) > by_replica and said("Redis answers again"), "both are used again")
        stop.set()
        for client in clients:
            client.result()
        assert statuses.keys() == {400, 429}
        assert [line for line in node.log_lines() if line["level"] == "error"] == []


def test_reports_use_the_replica_only_while_it_is_current(tmp_path: Path) -> None:
    with ExitStack() as stack:
        pair = stack.enter_context(server_pair(tmp_path, synchronous=False, migrated=True))
        node = Node(tmp_path / "node", options_for(pair, 0) | {"CACHE_BACKEND": "local", "REDIS_URL": ""})
        stack.callback(node.kill)
        node.wait_ready()
        primary, standby = (
            stack.enter_context(psycopg.connect(server.local_url(REGIONAL_DATABASE), autocommit=True))
            for server in (pair.primary, pair.standby)
        )

        def report() -> list[tuple[int, bool]]:
            steps = json.loads(node.command("statistics_show", "--span", "day", "--format", "json").stdout)
            return [(step["requests"], step["p50_seconds"] > 0) for step in steps if step["requests"]]

        def is_read_there() -> bool:
            assert report() == [(9, True)]
            scans = "SELECT seq_scan + idx_scan > 0 FROM pg_stat_user_tables WHERE relname = 'statistics'"
            return standby.execute(scans).fetchall() == [(True,)]

        primary.execute(
            "INSERT INTO statistics (subject, starts, minutes, requests, latencies) "
            "VALUES ('region', date_trunc('hour', now()) - interval '3 hours', 10, 9, '{9}')"
        )
        wait_until(is_read_there, "the replica has answered")
        standby.execute("SELECT pg_wal_replay_pause()")
        primary.execute("UPDATE statistics SET requests = 11 WHERE requests = 9")
        assert report() == [(11, True)]
        pair.standby.kill()
        assert report() == [(11, True)]
