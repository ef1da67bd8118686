"""The global database's server is gone and another one answers, or the same again: nobody may wait for the dead."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest
from django.db import connections
from psycopg.conninfo import conninfo_to_dict

from anvil_durability.databases.database_urls import django_database
from control.directory.lookups import DjangoDirectory
from control.models import Region
from control.services.accounts.credentials import IssuedCredential
from control.services.buckets.bucket_phases import RegionalServices
from dataplane.crypto.keys import KeyRing
from dataplane.errors import MetadataUnavailable
from dataplane.metadata.database import timeout_connection
from tests.support.postgres import Databases
from tests.support.programs.silent_relay import SilentRelay, silent_relay
from tests.support.waiting import wait_until

THREADS = 4


@pytest.fixture
def credential(issued: IssuedCredential) -> IssuedCredential:
    """With the connection closed that made it: it is of no pool."""
    connections.close_all()
    return issued


@pytest.fixture
async def relay(control_databases: Databases, credential: IssuedCredential) -> AsyncIterator[SilentRelay]:
    """Django's way to the global database, from a pool as in a worker."""
    async with silent_relay(control_databases.global_url) as relay:
        connections.settings["default"].update(django_database(relay.url, pool_size=THREADS))
        yield relay
        await asyncio.to_thread(connections["default"].close_pool)  # type: ignore[attr-defined]


async def test_credential_lookups_recover_after_connections_hang(
    credential: IssuedCredential,
    relay: SilentRelay,
    key_ring: KeyRing,
    regional: RegionalServices,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(timeout_connection, "RESPONSE_TIMEOUT_SECONDS", 0.5)
    directory = DjangoDirectory(key_ring=key_ring, regional=regional)
    try:
        await asyncio.gather(*(directory.credential(f"unknown{number}") for number in range(4 * THREADS)))
        relay.silence()
        async with asyncio.timeout(60):
            with pytest.raises(MetadataUnavailable):
                await directory.credential("another")
            found = await directory.credential(credential.access_key)
        assert found is not None
    finally:
        directory.close()


async def test_a_credential_lookup_survives_terminated_connections(
    control_databases: Databases,
    credential: IssuedCredential,
    relay: SilentRelay,
    key_ring: KeyRing,
    regional: RegionalServices,
) -> None:
    directory = DjangoDirectory(key_ring=key_ring, regional=regional)
    try:
        await asyncio.gather(*(directory.credential(f"unknown{number}") for number in range(4 * THREADS)))
        with psycopg.connect(control_databases.global_url, autocommit=True) as connection:
            ended = connection.execute(
                "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity "
                "WHERE datname = current_database() AND pid <> pg_backend_pid()"
            ).fetchone()
        assert ended is not None and ended[0] > 0
        assert await directory.credential(credential.access_key) is not None
    finally:
        directory.close()


def test_a_write_does_not_get_a_connection_that_was_closed_while_idle(control_databases: Databases) -> None:
    connections.close_all()
    connections.settings["default"].update(django_database(control_databases.global_url, pool_size=1))
    try:
        with connections["default"].cursor() as cursor:
            cursor.execute("SELECT pg_backend_pid()")
            backend = cursor.fetchone()
        connections.close_all()
        with psycopg.connect(control_databases.global_url, autocommit=True) as connection:
            connection.execute("SELECT pg_terminate_backend(%s, 30000)", backend)
        assert Region.objects.create(name="eu-west-1").pk
    finally:
        connections.close_all()
        connections["default"].close_pool()  # type: ignore[attr-defined]


def test_a_queued_query_succeeds_when_the_database_returns(
    control_databases: Databases, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """The pool gives up connecting before that, and nobody new comes to make it try again."""
    monkeypatch.setattr(timeout_connection, "RECONNECT_SECONDS", 0.2)
    target = conninfo_to_dict(control_databases.global_url)
    sockets = tmp_path / "sockets"
    url = f"postgresql://{target['user']}@/{target['dbname']}?host={sockets}"
    connections.close_all()
    connections.settings["default"].update(django_database(url, pool_size=1))
    with ThreadPoolExecutor() as threads:
        looking_up = threads.submit(Region.objects.count)
        wait_until(lambda: "reconnection attempt" in caplog.text, "the pool has given up")
        sockets.symlink_to(str(target["host"]))
        assert looking_up.result() == 0
    connections["default"].close_pool()  # type: ignore[attr-defined]
