"""The pooler of the databases and the proxies in front are killed under load, and started again as supervisors do."""

from __future__ import annotations

import threading
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import count
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import boto3
import pytest
from botocore.config import Config

from tests.integration.node.conftest import Node
from tests.interop.test_proxies import Proxy, caddy, nginx
from tests.support.first_app import first_app
from tests.support.postgres import Databases
from tests.support.programs.pgbouncer import pgbouncer
from tests.support.waiting import wait_until

pytestmark = pytest.mark.slow

BUCKET = "data"
OBJECTS_BETWEEN = 20
"""So many are stored and read before each kill, and after the last one."""


def client(proxy: Proxy, app: Mapping[str, str]) -> Any:
    """With the retries that AWS recommends."""
    return boto3.client(
        "s3",
        endpoint_url=proxy.url,
        verify=str(proxy.authority),
        region_name="us-east-1",
        aws_access_key_id=app["client_id"],
        aws_secret_access_key=app["client_secret"],
        config=Config(retries={"mode": "standard", "total_max_attempts": 10}),
    )


@pytest.mark.long
def test_retries_of_clients_hide_it(databases: Databases, tmp_path: Path) -> None:
    with ExitStack() as stack:
        pooler = stack.enter_context(pgbouncer(tmp_path / "pooler", databases.global_url))
        options = {
            "GLOBAL_DATABASE_URL": pooler(databases.global_url),
            "REGIONAL_DATABASE_URL": pooler(databases.regional_url),
            "JWT_SECRET": "a secret that signs tokens",
            "ANVIL_SECRET_ENCRYPTION_KEY": "92a1f4c7305be86d" * 4,
            "CLUSTER_LISTEN_ADDR": "/ip4/127.0.0.1/udp/0/quic-v1",
            "WORKERS": "1",
        }
        node = Node(tmp_path / "node", options)
        stack.callback(node.kill)
        node.wait_ready()
        upstream: Any = SimpleNamespace(port=int(node.description["api_url"].rpartition(":")[2]))
        proxies = []
        for start in (caddy, nginx):
            folder = tmp_path / start.__name__
            folder.mkdir()
            proxies.append(stack.enter_context(start(upstream, folder)))
        app = first_app(node)
        clients = [client(proxy, app) for proxy in proxies]
        clients[0].create_bucket(Bucket=BUCKET)
        stored, stop = count(1), threading.Event()
        done = 0

        def use(s3: Any) -> None:
            nonlocal done
            while not stop.is_set():
                key = str(number := next(stored))
                s3.put_object(Bucket=BUCKET, Key=key, Body=key.encode() * 1000)
                assert s3.get_object(Bucket=BUCKET, Key=key)["Body"].read() == key.encode() * 1000
                done = max(done, number)

        with ThreadPoolExecutor(len(clients)) as threads:
            users = [threads.submit(use, s3) for s3 in clients]

            def go_on(number: int) -> None:
                wait_until(lambda: done > number or any(user.done() for user in users), "objects are stored")

            try:
                for each in (pooler, *proxies):
                    go_on(done + OBJECTS_BETWEEN)
                    each.program.kill_and_start_again()
                go_on(done + OBJECTS_BETWEEN)
            finally:
                stop.set()
            for user in users:
                user.result()
