"""Verifies the redundancy of objects for a management command and prints the results."""

from __future__ import annotations

import asyncio
import sys
import time
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple
from uuid import UUID

from django.core.management.base import CommandError
from django.db import close_old_connections

from anvil_site.configuration.options import Options
from anvil_site.management.lost_stores import probe_lost_stores, without_hanging
from anvil_site.node.inspection import StoreNotReadable, local_stores, open_inspection
from control.management.output import EXIT_FAILURE, ControlCommand, printable
from control.management.store_rows import lost_store_row
from control.models import BucketStandby, EncryptionKeyVersion
from control.services.buckets import unclaimed_buckets
from control.services.buckets.bucket_pages import page_after
from control.services.topology.lost_stores import LostStore
from dataplane.contracts.storage import StoreRecord
from dataplane.errors import Unavailable
from dataplane.jobs.redundancy.repair_queue import RepairQueue
from dataplane.jobs.verify.blob_check import BlobVerifier
from dataplane.jobs.verify.recording import FindingRecorder
from dataplane.jobs.verify.verdicts import VerifyDepth, VerifyFinding, VerifyTotals
from dataplane.jobs.verify.verify import BucketVerifier, VerifiedBucket
from dataplane.metadata.listings.inventory import Inventory
from dataplane.metadata.redundancy.lost_versions import LostVersionRows
from dataplane.metadata.redundancy.repair_rows import RepairRows
from dataplane.runtime.sizes import format_size
from dataplane.runtime.token_bucket import TokenBucket
from dataplane.shards.maintenance.inspect import ShardState, ThrottleCallback

INTERRUPTED = 130
"""The conventional exit status after SIGINT."""
PROGRESS_SECONDS = 0.5
BUCKET_PAGE_SIZE = 1000
FINDING_COLUMNS = ("state", "bucket", "key", "version", "upload", "shards", "detail")


class VerifyScope(NamedTuple):
    buckets: Iterator[list[VerifiedBucket]]
    prefix: str = ""
    depth: VerifyDepth = VerifyDepth.FRAMES
    bytes_per_second: int | None = None


def stores_to_verify(options: Options) -> list[StoreRecord]:
    """Return the local stores. Raise `CommandError` if this account cannot read them."""
    try:
        return local_stores(options)
    except StoreNotReadable as error:
        raise CommandError(str(error), returncode=EXIT_FAILURE) from error


def all_buckets(region: str) -> Iterator[list[VerifiedBucket]]:
    """Yield the region's buckets in pages, beginning with those that the global database lacks and the standbys."""
    close_old_connections()
    unclaimed = [each for each in unclaimed_buckets.find(region) if not each.is_for_vectors]
    standbys = list(BucketStandby.objects.filter(region__name=region).values_list("bucket_id", "bucket__name"))
    close_old_connections()
    if unclaimed:
        yield [VerifiedBucket(each.number, each.label) for each in unclaimed]
    if standbys:
        yield [VerifiedBucket(*each) for each in standbys]
    last_id = 0
    while True:
        close_old_connections()
        page = page_after(last_id, region=region, limit=BUCKET_PAGE_SIZE)
        close_old_connections()
        if not page:
            return
        yield [VerifiedBucket(bucket.id, bucket.name) for bucket in page]
        last_id = page[-1].id


def verify(options: Options, stores: Sequence[StoreRecord], wanted: VerifyScope, report: VerifyReport) -> None:
    """Verify the selected objects. After a `KeyboardInterrupt`, `report` holds the findings so far."""
    asyncio.run(_verify(options, stores, wanted, report))


async def _verify(options: Options, stores: Sequence[StoreRecord], scope: VerifyScope, report: VerifyReport) -> None:
    totals, depth = report.totals, scope.depth
    pace = _rate_limiter(scope.bytes_per_second) if scope.bytes_per_second else None
    async with open_inspection(options, stores) as opened:
        inventory = Inventory(opened.pool)
        repairs = RepairQueue(RepairRows(opened.pool))
        recorder = FindingRecorder(LostVersionRows(opened.pool), repairs, depth)
        showing = asyncio.create_task(report.show_progress())
        try:
            with ThreadPoolExecutor(2, thread_name_prefix="digest") as pool:
                checker = BlobVerifier(
                    inventory,
                    opened.transport,
                    opened.envelope,
                    pool,
                    totals,
                    depth=depth,
                    pace=pace,
                    tiers=opened.tiers,
                )
                verifier = BucketVerifier(inventory, checker, opened.envelope, totals, depth=depth)
                async for bucket in _iter_buckets(scope.buckets):
                    await _verify_bucket(verifier, bucket, scope.prefix, recorder, report)
            await asyncio.to_thread(_report_missing_keys, verifier.named_keys, report)
        finally:
            showing.cancel()
            await repairs.close()


def _report_missing_keys(needed: Mapping[tuple[str, str], str], report: VerifyReport) -> None:
    """Report the SSE-KMS keys that the global database lacks. Their objects have intact shards, but cannot be read."""
    for (arn, number), path in needed.items():
        if not EncryptionKeyVersion.objects.filter(key_id=UUID(arn.rpartition("/")[2]), number=int(number)).exists():
            report.lacks_keys = True
            report.warn(
                f"Objects such as {path!r} cannot be read, because version {number} of their key {arn} is missing. "
                "Restore a global database that has it, or delete them."
            )
    close_old_connections()


async def _verify_bucket(
    verifier: BucketVerifier, bucket: VerifiedBucket, prefix: str, recorder: FindingRecorder, report: VerifyReport
) -> None:
    await recorder.begin(bucket.id, prefix)
    is_complete = False
    try:
        async for finding in verifier.run(bucket, prefix):
            report.add(finding)
            recorder.add(finding)
        is_complete = True
    finally:
        try:
            await recorder.end(is_complete=is_complete)
        except Unavailable as error:  # The report is still needed while the database accepts no writes.
            report.warn(f"`anvil cluster status` will not show the findings for {bucket.name!r}: {error}")


async def _iter_buckets(pages: Iterator[list[VerifiedBucket]]) -> AsyncIterator[VerifiedBucket]:
    """Yield the buckets of each page. Pages are fetched in a thread, because Django's connection blocks."""
    while page := await asyncio.to_thread(lambda: next(pages, None)):
        for bucket in page:
            yield bucket


def verify_and_exit(options: Options, stores: Sequence[StoreRecord], wanted: VerifyScope, report: VerifyReport) -> None:
    """Verify, and exit with a failure if an object is degraded, a store is lost, or the user interrupts."""
    try:
        report.lost_stores = probe_lost_stores(options, stores)
        verify(options, without_hanging(stores, report.lost_stores), wanted, report)
        report.lost_stores = probe_lost_stores(options, stores)
    except KeyboardInterrupt:
        report.end(complete=False)
        sys.exit(INTERRUPTED)
    report.end()
    if report.lost_stores or report.lacks_keys or not report.totals.all_full:
        sys.exit(EXIT_FAILURE)


def _rate_limiter(bytes_per_second: int) -> ThrottleCallback:
    bucket = TokenBucket(bytes_per_second, time.monotonic())

    async def pace(count: int) -> None:
        await asyncio.sleep(bucket.take(count, time.monotonic()))

    return pace


class VerifyReport:
    """Displays the progress of a verification, up to `limit` findings, and the totals."""

    def __init__(self, command: ControlCommand, style: str, limit: int) -> None:
        self.totals = VerifyTotals()
        self.lost_stores: Sequence[LostStore] = ()
        self.lacks_keys = False
        self._command = command
        self._style = style
        self._limit = limit
        self._rows: list[dict[str, Any]] = []
        self._omitted = 0
        self._progress = progress_line()

    def add(self, finding: VerifyFinding) -> None:
        if len(self._rows) >= self._limit:
            self._omitted += 1
            return
        row = _row_of(finding)
        self._rows.append(row)
        if self._style == "jsonl":
            self._progress("")
            self._command.list([{"finding": row}], columns=())

    def warn(self, text: str) -> None:
        self._progress("")
        self._command.stderr.write(printable(text))

    def end(self, *, complete: bool = True) -> None:
        self._progress("")
        summary = _summary(self.totals) | {"findings_left_out": self._omitted, "complete": complete}
        summary["lost_stores"] = len(self.lost_stores)
        lost = [lost_store_row(store) for store in self.lost_stores]
        match self._style:
            case "json":
                self._command.show({"totals": summary, "findings": self._rows, "lost_stores": lost})
            case "jsonl":
                self._command.list([{"totals": summary, "lost_stores": lost}], columns=())
            case _:
                if self._rows:
                    rows = [row | {"shards": _shards_text(row)} for row in self._rows]
                    self._command.list(rows, columns=FINDING_COLUMNS)
                    self._command.stdout.write("")
                self._command.show(summary)
                if self.lost_stores:
                    messages = (printable(store.message) for store in self.lost_stores)
                    self._command.stdout.write("\n" + "\n".join(messages))

    async def show_progress(self) -> None:
        totals = self.totals
        while True:
            await asyncio.sleep(PROGRESS_SECONDS)
            self._progress(
                f"{totals.objects:,} objects, {totals.uploads:,} uploads, {format_size(totals.bytes)}, "
                f"{totals.short:,} degraded, {totals.unreachable:,} unreachable, {totals.lost:,} lost; "
                f"{format_size(totals.bytes_read)} read"
            )


def progress_line() -> Callable[[str], None]:
    """Return a function that overwrites the progress line on stderr, or does nothing if that is not a terminal."""
    if not sys.stderr.isatty():
        return lambda text: None

    def write(text: str) -> None:
        sys.stderr.write(f"\r\x1b[K{text}")
        sys.stderr.flush()

    return write


def _row_of(finding: VerifyFinding) -> dict[str, Any]:
    verdict = finding.verdict
    return {
        "state": verdict.state.value,
        "bucket": finding.bucket,
        "key": finding.key,
        "version": finding.version_id or None,
        "upload": finding.upload_id or None,
        "size": finding.size,
        "shards": [
            {
                "blob": str(bad.blob_id),
                "shard": bad.index,
                "store": bad.store,
                "state": bad.state.value,
                "detail": bad.detail,
            }
            for bad in verdict.shards
        ],
        "shards_left_out": verdict.shards_left_out,
        "detail": verdict.detail or None,
    }


def _shards_text(row: dict[str, Any]) -> list[str]:
    """Format the faulty shards of a finding, as in `2 missing on store 3`."""
    shown = [f"{shard['shard']} {shard['state']} on store {shard['store']}" for shard in row["shards"]]
    return [*shown, f"and {row['shards_left_out']} more"] if row["shards_left_out"] else shown


def _summary(totals: VerifyTotals) -> dict[str, Any]:
    return {
        "objects": totals.objects,
        "uploads": totals.uploads,
        "bytes": totals.bytes,
        "full": totals.full,
        "short": totals.short,
        "lost": totals.lost,
        "unreachable": totals.unreachable,
        "changed_meanwhile": totals.changed,
        "inline": totals.inline,
        "shards": {state.value: totals.shards[state] for state in ShardState},
        "profiles": dict(totals.profiles),
        "bytes_read": totals.bytes_read,
    }
