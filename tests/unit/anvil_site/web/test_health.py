"""Health pages: statuses, what a probe storm costs, checks that fail, hang or lie broken."""

from __future__ import annotations

import asyncio
import json
import shutil
import threading
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import psycopg
import pytest

from anvil_durability.databases.migration_state import expected_migrations
from anvil_site.observability.private_labels import NO_NAMES, VisibleNames
from anvil_site.web import health
from anvil_site.web.health import (
    HEALTH_PATHS,
    HealthApplication,
    HealthCheck,
    HealthCheckFailed,
    Readiness,
    database_check,
    members_check,
    storage_check,
)
from tests.support.listener import listening
from tests.support.lost_drives import hanging, make_store
from tests.support.postgres import Databases


class Page:
    """In place of the exposition."""

    async def page(self, visible: VisibleNames) -> bytes:
        return b"anvil_x 1\n"


async def ask(application: Any, path: str, method: str = "GET") -> tuple[int, dict[bytes, bytes], bytes]:
    sent: list[Mapping[str, Any]] = []

    async def send(message: Any) -> None:
        sent.append(message)

    await application({"type": "http", "method": method, "path": path, "headers": []}, None, send)
    return sent[0]["status"], dict(sent[0]["headers"]), b"".join(message["body"] for message in sent[1:])


def application(checks: Mapping[str, HealthCheck], **options: Any) -> HealthApplication:
    async def no_names(scope: Any) -> VisibleNames:
        return NO_NAMES

    page: Any = Page()
    return HealthApplication(
        Readiness(checks, **options), page, about={"node_id": "n"}, supervisor_pid=1, visible_names=no_names
    )


async def fine() -> str:
    return "fine"


async def broken() -> str:
    raise HealthCheckFailed("cannot connect to postgresql://anvil:hunter2@db/x\nsecond line")


async def test_liveness_ignores_failing_checks() -> None:
    for path in ("/", "/health/live"):
        status, headers, body = await ask(application({"a": broken}), path)
        assert (status, json.loads(body)) == (200, {"status": "alive"})
        assert headers[b"content-length"] == str(len(body)).encode()


async def test_ready_only_if_every_check_is_fine() -> None:
    status, _, body = await ask(application({"a": fine}), "/ready")
    assert (status, json.loads(body)["status"]) == (200, "ready")
    status, _, body = await ask(application({"a": fine, "b": broken}), "/health/ready")
    document = json.loads(body)
    assert (status, document["status"]) == (503, "not ready")
    assert document["checks"]["a"]["ok"]
    assert not document["checks"]["b"]["ok"]
    assert "hunter2" not in body.decode()
    assert "\n" not in document["checks"]["b"]["detail"]


async def test_the_summary_returns_200_even_if_the_node_is_not_ready() -> None:
    status, _, body = await ask(application({"b": broken}), "/health")
    document = json.loads(body)
    assert (status, document["status"], document["node_id"]) == (200, "not ready", "n")


def test_head_has_no_body() -> None:
    with listening(application({"a": fine})) as server:
        for path in HEALTH_PATHS - {"/minio/health/cluster", "/minio/health/cluster/read"}:
            with server.connect() as connection, connection.makefile("rb") as response:
                connection.sendall(f"HEAD {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n".encode())
                head, _, body = response.read().partition(b"\r\n\r\n")
            assert head.startswith(b"HTTP/1.1 200")
            assert b"cache-control: no-store" in head
            assert b"content-length: 0" not in head
            assert body == b""


async def test_metrics_are_text() -> None:
    status, headers, body = await ask(application({}), "/metrics")
    assert (status, body) == (200, b"anvil_x 1\n")
    assert headers[b"content-type"].startswith(b"text/plain; version=0.0.4")


async def test_a_storm_of_probes_runs_each_check_once() -> None:
    runs = 0

    async def counted() -> str:
        nonlocal runs
        runs += 1
        await asyncio.sleep(0)
        return "fine"

    node = application({"a": counted}, keep_seconds=60.0)
    await asyncio.gather(*(ask(node, "/ready") for _ in range(100)))
    assert runs == 1
    fresh = application({"a": counted}, keep_seconds=-1.0)
    await ask(fresh, "/ready")
    await ask(fresh, "/ready")
    assert runs == 3


async def test_a_check_that_hangs_fails_at_its_deadline(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("anvil_site.web.health.CHECK_TIMEOUT_SECONDS", 0.02)

    async def hangs() -> str:
        await asyncio.Event().wait()
        return ""

    results = await Readiness({"a": hangs, "b": fine}).results()
    assert not results["a"].ok
    assert "no answer" in results["a"].detail
    assert results["b"].ok


async def test_a_draining_node_is_not_ready() -> None:
    readiness = Readiness({"a": fine})
    assert all(result.ok for result in (await readiness.results()).values())
    readiness.drain()
    results = await readiness.results()
    assert [name for name, result in results.items() if not result.ok] == ["serving"]


async def test_the_database_check_detects_missing_migrations_and_connection_failures(databases: Databases) -> None:
    expected = expected_migrations("regional")
    assert ("metadata", "0001_initial") in expected
    assert await database_check(databases.regional_url, expected)() == "answers; migrations applied"
    later = expected | {("metadata", "9999_later")}
    with pytest.raises(HealthCheckFailed, match=r"1 migrations are not applied: metadata\.9999_later"):
        await database_check(databases.regional_url, later)()
    with psycopg.connect(databases.regional_url) as connection:
        connection.execute("DROP TABLE django_migrations")
    with pytest.raises(HealthCheckFailed, match="no migration has been applied"):
        await database_check(databases.regional_url, expected)()
    with pytest.raises(HealthCheckFailed, match="cannot connect"):
        await database_check("postgresql://nobody@/nothing?host=/nonexistent", expected)()


async def test_the_storage_check_fails_only_without_a_writable_store(tmp_path: Path) -> None:
    good, bad = make_store(tmp_path, 1), make_store(tmp_path, 2)
    shutil.rmtree(bad.path)
    assert await storage_check([good])() == "1 of 1 stores writable"
    assert f"1 of 2 stores writable; not {bad.path}: the directory does not" in await storage_check([good, bad])()
    with pytest.raises(HealthCheckFailed, match="no store is writable"):
        await storage_check([bad])()


@pytest.mark.slow
async def test_a_hanging_drive_neither_fails_readiness_nor_piles_up_threads(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert health.STORE_TIMEOUT_SECONDS < health.CHECK_TIMEOUT_SECONDS
    monkeypatch.setattr(health, "CHECK_TIMEOUT_SECONDS", 120.0)  # The margin is too small for a busy machine.
    good, bad = make_store(tmp_path, 1), make_store(tmp_path, 902)
    readiness = Readiness({"storage": storage_check([good, bad])}, keep_seconds=-1)
    with hanging(bad):
        for _ in range(20):
            result = (await readiness.results())["storage"]
            assert result.ok
            assert f"{bad.path}: its drive did not answer" in result.detail
        assert sum(thread.name == "probe-902" for thread in threading.enumerate()) == 1


async def test_the_members_check_fails_only_while_the_node_waits_to_join() -> None:
    assert await members_check(lambda: 1, lambda: "", lambda: 0)() == "1 member"
    assert await members_check(lambda: 2, lambda: "", lambda: 1)() == (
        "2 members; unreachable: 1 more (anvil cluster status)"
    )
    with pytest.raises(HealthCheckFailed, match="nobody answers"):
        await members_check(lambda: 1, lambda: "nobody answers", lambda: 0)()
