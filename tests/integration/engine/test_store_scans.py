"""Scans of single stores on six real stores: what they report, and how often they may run."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from dataplane.contracts.storage import RepairReason
from dataplane.jobs.scans.losses import LossSearch
from dataplane.jobs.scans.pass_names import store_losses_name
from dataplane.jobs.scans.passes import PassProgress, PassResult, PassRunner, PassState
from dataplane.jobs.scans.store_scans import MIN_COOLDOWN_SECONDS, StoreScanScheduler, cooldown_seconds_left
from dataplane.tasks.leased import LeaseManager
from tests.support.crashes.damage import shard_file
from tests.support.postgres import Databases
from tests.support.store_passes import PassBench, indexes_on, pass_bench
from tests.support.waiting import until


class Scanner:
    """The scans of one node."""

    def __init__(self, bench: PassBench, holder: str) -> None:
        self._bench = bench
        self.scanned: list[int] = []
        self.failures = 0
        passes = PassRunner(bench.leases, LeaseManager(bench.leases, holder), clock=bench.clock)
        self.scans = StoreScanScheduler(self._scan, passes, retry_seconds=0.05)

    async def _scan(self, store: int, progress: PassProgress) -> None:
        if self.failures:
            self.failures -= 1
            raise ConnectionError("the database is down")
        bench = self._bench
        transport = bench.engine.stores.transport
        await LossSearch(transport, bench.rows, bench.reports, bench.clock.monotonic).run_on_store(progress, store)
        self.scanned.append(store)

    async def until_scanned(self, *stores: int) -> None:
        async def has_ended() -> bool:
            is_scanned = len(self.scanned) >= len(stores)
            return is_scanned and (await self._bench.state(store_losses_name(stores[-1]))).began is None

        await until(has_ended, "the scans have ended")
        assert self.scanned == list(stores)


@pytest.fixture
async def bench(databases: Databases, tmp_path: Path) -> AsyncIterator[PassBench]:
    async with pass_bench(databases, tmp_path) as made:
        yield made


@pytest.fixture
async def scanner(bench: PassBench) -> AsyncIterator[Scanner]:
    made = Scanner(bench, "steward")
    yield made
    await made.scans.close()


async def test_only_the_requested_store_is_scanned_even_after_a_failure(bench: PassBench, scanner: Scanner) -> None:
    blobs = [await bench.put(f"key-{number}", 70_000) for number in range(3)]
    for blob in blobs:
        for index in (*indexes_on(blob, 2), *indexes_on(blob, 5)):
            shard_file(bench.engine.stores, blob, index).unlink()
    scanner.failures = 1
    scanner.scans.request(5)
    await scanner.until_scanned(5)
    assert set(bench.reports.seen) == {(blob.id, indexes_on(blob, 5)[0], RepairReason.MISSING) for blob in blobs}


async def test_the_rate_limit_holds_across_nodes_but_not_for_a_new_drive(bench: PassBench, scanner: Scanner) -> None:
    scanner.scans.request(1)
    await scanner.until_scanned(1)
    other = Scanner(bench, "another node")
    try:
        for store in (1, 1, 2):
            other.scans.request(store)
        await other.until_scanned(2)
        other.scans.request(3)
        await other.until_scanned(2, 3)
        other.scans.request_now(1)
        await other.until_scanned(2, 3, 1)
    finally:
        await other.scans.close()


async def test_a_request_during_the_rest_is_served_after_it(bench: PassBench, scanner: Scanner) -> None:
    scanner.scans.request(1)
    await scanner.until_scanned(1)
    bench.clock.ahead_seconds += MIN_COOLDOWN_SECONDS - 1
    scanner.scans.request(1)
    await scanner.until_scanned(1, 1)


@pytest.mark.parametrize(("took_seconds", "rest_seconds"), [(1, 60), (30, 300), (7200, 3600)])
def test_a_long_scan_is_followed_by_a_long_rest(took_seconds: float, rest_seconds: float) -> None:
    state = PassState(last=PassResult(began=0, ended=took_seconds, counts={}))
    assert cooldown_seconds_left(state, now=took_seconds) == rest_seconds
