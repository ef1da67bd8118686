"""Log lines of a node on their way through the files to the database, where only the newest stay."""

from __future__ import annotations

import json
import os
from datetime import UTC, datetime
from pathlib import Path
from unittest.mock import DEFAULT, AsyncMock

import pytest

from anvil_site.node.features.monitoring.log_delivery import BATCH_SIZE, NodeLogShipper
from anvil_site.observability.log_files import LogFile
from dataplane.contracts.log_lines import FAILURE_LOGGER, FailureKind
from dataplane.errors import MetadataUnavailable
from dataplane.metadata.statistics import log_rows
from dataplane.metadata.statistics.log_rows import LogRows
from dataplane.metadata.store import MetadataStore
from tests.support.metadata import rows

SHOWN = "SELECT process, level, message, fields FROM log_line WHERE node = %s ORDER BY id"


def logged(path: Path, message: str, **more: object) -> None:
    line = {"timestamp": datetime.now(UTC).isoformat(), "level": "error", "process": path.stem, "message": message}
    LogFile(path).write(json.dumps({**line, **more}) + "\n")


async def test_lines_arrive_once_with_their_fields(store: MetadataStore, regional_url: str, tmp_path: Path) -> None:
    delivery = NodeLogShipper(LogRows(store.pool), "node-1", tmp_path)
    logged(tmp_path / "steward.jsonl", "Store \x00 away", store=3, key="a\x00b")
    for _ in range(3):
        await delivery.run()
    expected = [("steward", 40, "Store \ufffd away", {"store": 3, "key": "a\ufffdb"})]
    assert rows(regional_url, SHOWN, ["node-1"]) == expected
    assert os.listdir(tmp_path) == []


async def test_the_newest_of_each_node_stay(
    store: MetadataStore, regional_url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    few = log_rows.PRUNE.replace(str(log_rows.RETAINED_LINES).encode(), b"5")
    monkeypatch.setattr(log_rows, "PRUNE", type(log_rows.PRUNE)(few))
    for node in ("node-2", "node-3"):
        delivery = NodeLogShipper(LogRows(store.pool), node, tmp_path)
        for number in range(8):
            logged(tmp_path / "worker-1.jsonl", str(number))
        await delivery.run()
        await delivery.run()
        assert [message for _, _, message, _ in rows(regional_url, SHOWN, [node])] == list("34567")
        await delivery.run()


async def test_a_retry_does_not_repeat_stored_lines(store: MetadataStore, regional_url: str, tmp_path: Path) -> None:
    failure = MetadataUnavailable("The database is restarting")
    outcomes = [DEFAULT, failure, DEFAULT, failure, *[DEFAULT] * 6]  # The second batch fails, and then the pruning.
    pool = AsyncMock(execute=AsyncMock(wraps=store.pool.execute, side_effect=outcomes))
    delivery = NodeLogShipper(LogRows(pool), "node-4", tmp_path)
    for number in range(BATCH_SIZE + 1):
        logged(tmp_path / "steward.jsonl", str(number))
    await delivery.run()
    logged(tmp_path / "steward.jsonl", str(BATCH_SIZE + 1))
    for _ in range(4):
        await delivery.run()
    assert [int(message) for _, _, message, _ in rows(regional_url, SHOWN, ["node-4"])] == list(range(BATCH_SIZE + 2))


async def test_each_kind_of_failed_request_has_its_own_limit(
    store: MetadataStore, regional_url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    few = log_rows.PRUNE.replace(str(log_rows.RETAINED_LINES).encode(), b"5")
    monkeypatch.setattr(log_rows, "PRUNE", type(log_rows.PRUNE)(few))
    logged(tmp_path / "worker-1.jsonl", "Started")
    for kind in (FailureKind.SERVER, *[FailureKind.ANONYMOUS] * 20):
        logged(tmp_path / "worker-1.jsonl", "A request failed", logger=FAILURE_LOGGER, kind=kind)
    delivery = NodeLogShipper(LogRows(store.pool), "node-5", tmp_path)
    await delivery.run()
    await delivery.run()
    sources = ("node-5", FailureKind.SERVER.value, FailureKind.ANONYMOUS.value)
    assert [len(rows(regional_url, SHOWN, [source])) for source in sources] == [1, 1, 5]


async def test_a_tenants_flood_displaces_only_its_own_failures(
    store: MetadataStore, regional_url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    few = log_rows.PRUNE.replace(str(log_rows.RETAINED_LINES).encode(), b"5")
    monkeypatch.setattr(log_rows, "PRUNE", type(log_rows.PRUNE)(few))
    failure = {"logger": FAILURE_LOGGER, "kind": FailureKind.DENIED}
    for number, tenant_id in enumerate((1, 1, *[2] * 20)):
        logged(tmp_path / "worker-1.jsonl", str(number), tenant_id=tenant_id, **failure)
    delivery = NodeLogShipper(LogRows(store.pool), "node-6", tmp_path)
    await delivery.run()
    await delivery.run()
    kept = rows(regional_url, SHOWN, [FailureKind.DENIED.value])
    assert [int(message) for _, _, message, _ in kept] == [0, 1, 19, 20, 21]
