"""GLOBAL_DATABASE_REPLICA_URL and CACHE_TTL take effect, and neither keeps a key working."""

from __future__ import annotations

import re
import secrets
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import httpx
import psycopg
import pytest

from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE
from tests.integration.node.conftest import Node
from tests.support.first_app import app_of, first_app
from tests.support.programs.server_pair import ServerPair, server_pair
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def pair() -> Iterator[ServerPair]:
    with (
        TemporaryDirectory(prefix="anvil-pair-") as made,
        server_pair(Path(made), synchronous=False, migrated=True) as pair,
    ):
        yield pair


@pytest.fixture(scope="module")
def node(pair: ServerPair, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    options = {
        "GLOBAL_DATABASE_URL": pair.primary.local_url(GLOBAL_DATABASE),
        "GLOBAL_DATABASE_REPLICA_URL": pair.standby.local_url(GLOBAL_DATABASE),
        "REGIONAL_DATABASE_URL": pair.primary.local_url(REGIONAL_DATABASE),
        "JWT_SECRET": secrets.token_hex(32),
        "ANVIL_SECRET_ENCRYPTION_KEY": secrets.token_hex(32),
        "CLUSTER_LISTEN_ADDR": "/ip4/127.0.0.1/udp/0/quic-v1",
        "WORKERS": "1",
        "CACHE_TTL": "2",
    }
    node = Node(tmp_path_factory.mktemp("replica") / "node", options)
    try:
        node.wait_ready()
        yield node
    finally:
        node.kill()


def execute(url: str, statement: bytes) -> None:
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute(statement)


def test_the_audit_trail_is_searched_on_the_replica_unless_it_is_behind(pair: ServerPair, node: Node) -> None:
    def tenants() -> list[str]:
        reply = api.get("/api/v1/audit/", params={"action": "tenant.create", "target__startswith": "t-"})
        return [entry["target"] for entry in reply.raise_for_status().json()["results"]]

    def replica_has_answered() -> bool:
        assert tenants() == ["t-first"]
        return bool(re.search(r'_replica_reads_total\{by="replica"\} [1-9]', node.get("/metrics")[1].decode()))

    node.command("tenants_create", "--name", "t-first")
    password = "a-long-test-password"
    node.command("users_create", "--username", "ada", "--role", "SuperAdmin", "--password", password)
    with httpx.Client(base_url=node.description["admin_url"].partition("/admin")[0]) as api:
        login = {"username": "ada", "password": password}
        api.headers["Authorization"] = f"Token {api.post('/api/v1/token/', json=login).json()['token']}"
        wait_until(replica_has_answered, "the replica answers", pause_seconds=0.2)
        execute(pair.standby.local_url(GLOBAL_DATABASE), b"SELECT pg_wal_replay_pause()")
        node.command("tenants_create", "--name", "t-second")
        assert tenants() == ["t-second", "t-first"]
    assert "t-second" in node.command("audit_list", "--action", "tenant.create").stdout


def test_a_change_without_a_notification_applies_after_the_cache_ttl(pair: ServerPair, node: Node) -> None:
    app = app_of(node, first_app(node))
    assert app.raw("GET", "/").status == 200
    execute(pair.standby.local_url(GLOBAL_DATABASE), b"SELECT pg_wal_replay_pause()")
    execute(pair.primary.local_url(GLOBAL_DATABASE), b"UPDATE control_credential SET enabled = false")
    wait_until(lambda: app.raw("GET", "/").status == 403, "the key is refused", pause_seconds=0.2)
