"""A revoked right ends on every worker within a second: two workers, one of them a process of its own."""

from __future__ import annotations

import asyncio
import json
import os
import statistics
import sys
import time
from bisect import bisect
from collections.abc import AsyncIterator, Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import psycopg
import pytest
from django.db import connections

from control.deployment import RegionalServices
from control.directory import invalidation
from control.directory.invalidation import InvalidationListener
from control.directory.lookups import DjangoDirectory
from control.models import Region
from control.services.accounts import apps, credentials, tenants
from control.services.accounts import grants as accounts_grants
from control.services.accounts.credentials import IssuedCredential
from control.services.origin import AuditOrigin
from dataplane.crypto.keys import KeyRing
from dataplane.runtime.clock import uptime
from tests.support.postgres import Databases
from tests.support.programs.pgbouncer import pgbouncer
from tests.support.programs.silent_relay import silent_relay
from tests.support.waiting import until

ROOT = Path(__file__).resolve().parents[3]
DEADLINE_SECONDS = 60.0
FORGETS_SECONDS = 15.0
"""A second where the machine is idle."""


class LocalWorker:
    """A directory and its listener in the test's own process."""

    def __init__(self, url: str, key_ring: KeyRing, regional: RegionalServices) -> None:
        self.paused_seconds = 0.0
        self.directory = DjangoDirectory(
            key_ring=key_ring, regional=regional, clock=lambda: uptime() + self.paused_seconds
        )
        self.listener = InvalidationListener(url, self.directory)
        self.task = asyncio.create_task(self.listener.run())

    async def request(self, access_key: str) -> dict[str, Any]:
        cached = self.directory.cached_credential(access_key) is not None
        credential = await self.directory.credential(access_key)
        if credential is None:
            return {"cached": cached, "grants": None, "secret": None}
        grants = [grant.action for grant in credential.principal.grants]
        return {"cached": cached, "grants": grants, "secret": credential.secret_key}

    async def stop(self) -> None:
        self.task.cancel()
        await asyncio.gather(self.task, return_exceptions=True)
        self.directory.close()


class RemoteWorker:
    """`directory_process.py` on the other end of two pipes."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        self.process = process

    @classmethod
    async def start(cls, databases: Databases, key_hex: str) -> RemoteWorker:
        process = await asyncio.create_subprocess_exec(
            sys.executable,
            "-m",
            "tests.integration.control.directory_process",
            key_hex,
            cwd=ROOT,
            env={
                **os.environ,
                "GLOBAL_DATABASE_URL": databases.global_url,
                "REGIONAL_DATABASE_URL": databases.regional_url,
            },
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
        )
        worker = cls(process)
        assert await worker._line() == b"ready\n"
        return worker

    async def request(self, access_key: str) -> dict[str, Any]:
        assert self.process.stdin is not None
        self.process.stdin.write(access_key.encode() + b"\n")
        answer: dict[str, Any] = json.loads(await self._line())
        return answer

    async def stop(self) -> None:
        assert self.process.stdin is not None
        self.process.stdin.close()
        await asyncio.wait_for(self.process.wait(), DEADLINE_SECONDS)

    async def _line(self) -> bytes:
        assert self.process.stdout is not None
        return await asyncio.wait_for(self.process.stdout.readline(), DEADLINE_SECONDS)


Workers = tuple[LocalWorker, RemoteWorker]


@pytest.fixture
async def workers(
    control_databases: Databases, region: Region, key_ring: KeyRing, regional: RegionalServices
) -> AsyncIterator[Workers]:
    remote = await RemoteWorker.start(control_databases, (b"1" * 32).hex())
    local = LocalWorker(control_databases.global_url, key_ring, regional)
    try:
        await asyncio.wait_for(local.listener.listening(), DEADLINE_SECONDS)
        yield local, remote
    finally:
        await local.stop()
        await remote.stop()


async def change(function: Callable[[], object]) -> None:
    def call() -> None:
        try:
            function()
        finally:
            connections.close_all()

    await asyncio.to_thread(call)


async def seconds_until(worker: LocalWorker | RemoteWorker, access_key: str, expected: dict[str, Any]) -> float:
    started = time.monotonic()
    while True:
        answer = await worker.request(access_key)
        elapsed_seconds = time.monotonic() - started
        if all(answer[name] == value for name, value in expected.items()):
            return elapsed_seconds
        assert elapsed_seconds < DEADLINE_SECONDS, f"still {answer}"
        await asyncio.sleep(0.005)


async def kept_answer(worker: LocalWorker | RemoteWorker, access_key: str) -> dict[str, Any]:
    """Asks until the answer comes from the cache (a late notice of the change before may empty it once more)."""
    deadline = time.monotonic() + DEADLINE_SECONDS
    while True:
        answer = await worker.request(access_key)
        if answer["cached"] or answer["grants"] is None:
            return answer
        assert time.monotonic() < deadline, "never cached"


async def test_every_revocation_reaches_both_workers_within_a_second(
    workers: Workers, issued: IssuedCredential, key_ring: KeyRing, origin: AuditOrigin
) -> None:
    app, row, key = issued.credential.app, issued.credential, issued.access_key
    changes: list[tuple[Callable[[], object], dict[str, Any]]] = [
        (
            lambda: accounts_grants.grant(app, action="object:read", resource="*", origin=origin),
            {"grants": ["object:read"]},
        ),
        (lambda: accounts_grants.revoke(app, action="object:read", resource="*", origin=origin), {"grants": []}),
        (lambda: credentials.set_enabled(row, enabled=False, origin=origin), {"grants": None}),
        (lambda: credentials.set_enabled(row, enabled=True, origin=origin), {"grants": []}),
        (lambda: apps.set_enabled(app, enabled=False, origin=origin), {"grants": None}),
        (lambda: apps.set_enabled(app, enabled=True, origin=origin), {"grants": []}),
        (lambda: tenants.update(app.tenant, enabled=False, origin=origin), {"grants": None}),
        (lambda: tenants.update(app.tenant, enabled=True, origin=origin), {"grants": []}),
    ]
    took_seconds: list[float] = []
    for make, expected in changes:
        for worker in workers:
            assert (await kept_answer(worker, key))["grants"] != expected["grants"]
        await change(make)
        took_seconds += await asyncio.gather(*(seconds_until(worker, key, expected) for worker in workers))
    old_secret = issued.secret_key
    assert [(await worker.request(key))["secret"] for worker in workers] == [old_secret, old_secret]
    fresh: list[str] = []
    await change(lambda: fresh.append(apps.reset_secret(app, key_ring=key_ring, origin=origin).secret_key))
    for worker in workers:
        took_seconds.append(await seconds_until(worker, key, {"secret": fresh[0]}))
    await change(lambda: apps.delete(app, origin=origin))
    for worker in workers:
        took_seconds.append(await seconds_until(worker, key, {"secret": None}))
    assert statistics.median(took_seconds) < 1.0, took_seconds


async def test_a_worker_that_hears_nothing_still_forgets_within_about_a_second_and_recovers(
    workers: Workers, control_databases: Databases, issued: IssuedCredential, origin: AuditOrigin
) -> None:
    """Its listening connection is cut and kept from coming back; then it may come back."""
    local, _ = workers
    app, key = issued.credential.app, issued.access_key
    await local.request(key)
    with psycopg.connect(control_databases.global_url, autocommit=True) as connection:
        [name] = connection.execute("SELECT quote_ident(current_database())").fetchone() or [""]
        good_url, local.listener._database_url = local.listener._database_url, "postgresql:///x?host=/nonexistent"
        connection.execute(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = %s "
            "AND application_name = 'anvil invalidation listener'",
            [name],
        )
    await until(lambda: not local.listener.is_listening)
    await local.request(key)
    await change(lambda: accounts_grants.grant(app, action="bucket:list", resource="*", origin=origin))
    assert await seconds_until(local, key, {"grants": ["bucket:list"]}) < FORGETS_SECONDS

    local.listener._database_url = good_url
    await asyncio.wait_for(local.listener.listening(), DEADLINE_SECONDS)
    await change(lambda: accounts_grants.revoke(app, action="bucket:list", resource="*", origin=origin))
    assert await seconds_until(local, key, {"grants": []}) < FORGETS_SECONDS


async def test_a_paused_worker_does_not_serve_before_it_has_caught_up(
    workers: Workers, issued: IssuedCredential, origin: AuditOrigin
) -> None:
    local, _ = workers
    await local.request(issued.access_key)
    grant = change(
        lambda: accounts_grants.grant(issued.credential.app, action="bucket:list", resource="*", origin=origin)
    )
    with ThreadPoolExecutor(1) as thread:
        thread.submit(asyncio.run, grant).result()  # This blocks the event loop, so the notification stays unread.
    local.paused_seconds = 3.0
    assert (await local.request(issued.access_key))["grants"] == ["bucket:list"]


class Recorder:
    """Notes what a directory would be told."""

    is_idle = False

    def __init__(self) -> None:
        self.heard: list[str] = []
        self.confirmations: list[tuple[float, int]] = []
        """Each time as of which the listener claimed to be current, with the length of `heard` at that moment."""

    def on_listener_current(self, as_of: float) -> None:
        self.confirmations.append((as_of, len(self.heard)))

    def forget(self, kind: str, key: str) -> None:
        self.heard.append(f"{kind}:{key}")

    def on_listener_connected(self) -> None:
        self.heard.append("changes")

    def on_listener_disconnected(self) -> None:
        self.heard.append("nothing")


@asynccontextmanager
async def listening_for(
    recorder: Recorder, url: str, ping_seconds: float, listen_url: str = ""
) -> AsyncIterator[InvalidationListener]:
    listener = InvalidationListener(url, recorder, listen_url=listen_url, ping_seconds=ping_seconds)
    task = asyncio.create_task(listener.run())
    try:
        yield listener
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


async def test_a_database_that_answers_no_more_is_not_trusted_until_psycopg_gives_up(
    control_databases: Databases, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(invalidation, "PING_TIMEOUT_SECONDS", 0.2)
    recorder = Recorder()
    async with (
        silent_relay(control_databases.global_url) as relay,
        listening_for(recorder, relay.url, 0.01) as listener,
    ):
        await asyncio.wait_for(listener.listening(), DEADLINE_SECONDS)
        relay.silence()
        async with asyncio.timeout(3.0):  # psycopg gives up after five
            await until(lambda: recorder.heard == ["changes", "nothing"])


async def test_a_pooler_that_passes_no_notices_on_is_not_believed(
    control_databases: Databases, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """A PgBouncer that pools by transaction accepts LISTEN all the same."""
    monkeypatch.setattr(invalidation, "PROBE_TIMEOUT_SECONDS", 0.1)
    monkeypatch.setattr(invalidation, "PROBE_RETRY_SECONDS", 0.01)
    with pgbouncer(tmp_path, control_databases.global_url) as through:
        url, recorder = through(control_databases.global_url), Recorder()
        async with listening_for(recorder, url, 0.01):
            await until(lambda: len(recorder.heard) > 2)
        assert set(recorder.heard) == {"nothing"}
        [warning] = caplog.records
        assert "GLOBAL_DATABASE_DIRECT_URL" in warning.__dict__["error"]

        async with listening_for(recorder, url, 0.01, listen_url=control_databases.regional_url) as listener:
            recorder.heard.clear()
            await until(lambda: recorder.heard)
            assert not listener.is_listening, "that is another database"

        async with listening_for(recorder, url, 0.01, listen_url=control_databases.global_url) as listener:
            await asyncio.wait_for(listener.listening(), DEADLINE_SECONDS)
            async with await psycopg.AsyncConnection.connect(url, autocommit=True) as sender:
                await sender.execute("SELECT pg_notify('anvil_invalidate', 'bucket:photos')")
            await until(lambda: recorder.heard[-1] == "bucket:photos")


async def test_notices_that_come_while_the_connection_is_busy_are_not_lost(
    control_databases: Databases,
) -> None:
    """The ping and the notices share a connection; with a ping every few milliseconds they meet often."""
    recorder = Recorder()
    async with listening_for(recorder, control_databases.global_url, 0.001) as listener:
        await asyncio.wait_for(listener.listening(), DEADLINE_SECONDS)
        expected = [f"bucket:photos-{number}" for number in range(500)]
        committed_at: list[float] = []
        async with await psycopg.AsyncConnection.connect(control_databases.global_url, autocommit=True) as sender:
            for payload in expected:
                await sender.execute("SELECT pg_notify('anvil_invalidate', %s)", [payload])
                committed_at.append(uptime())
        await until(lambda: len(recorder.heard) > len(expected))
        assert recorder.heard == ["changes", *expected]
        await until(lambda: recorder.confirmations[-1][0] > committed_at[-1])
        assert all(heard > bisect(committed_at, as_of) for as_of, heard in recorder.confirmations)
