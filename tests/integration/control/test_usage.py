"""Usage from a region's ledger to the report, at chosen times: midnights, standstills, restores and wrong clocks."""

from __future__ import annotations

import asyncio
import csv
import io
import json
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from typing import Any

import psycopg
import pytest
from django.core.management import CommandError, call_command

from anvil_site.node.features.monitoring.usage import UsageJob
from control.deployment import Deployment, RegionalServices, install
from control.models import Bucket, BucketPhase, Cell, DailyUsage, Node, Region, Tenant, UsageLedger
from control.services.origin import AuditOrigin
from control.services.topology import regions
from control.usage import holdings
from control.usage.report import UsageQuery, report
from dataplane.contracts.usage import COUNTERS, Payer
from dataplane.crypto.keys import KeyRing
from dataplane.errors import MetadataUnavailable
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.usage.batches import BatchWriter
from dataplane.metadata.usage.class_totals import ClassRecount
from tests.integration.control.conftest import REGION
from tests.support.manual.blocks import shell_block
from tests.support.metadata import take_lease
from tests.support.postgres import Databases

FIRST = date(2026, 3, 1)
PETABYTE = 10**15


def at(day: int, hour: float = 0) -> datetime:
    return datetime(2026, 3, 1, tzinfo=UTC) + timedelta(days=day - 1, hours=hour)


@dataclass
class Site:
    url: str
    bucket: Bucket

    def sql(self, query: str, *values: Any) -> None:
        with psycopg.connect(self.url, autocommit=True) as connection:
            connection.execute(query, values or None)

    def with_pool(self, work: Callable[[MetadataPool], Awaitable[object]]) -> None:
        async def run() -> None:
            pool = MetadataPool(self.url, size=2)
            await pool.open()
            try:
                await work(pool)
            finally:
                await pool.close()

        asyncio.run(run())

    def run_job(self, now: datetime) -> None:
        self.with_pool(lambda pool: UsageJob(pool).run(now))

    def store(self, size: int, now: datetime) -> None:
        self.sql("UPDATE bucket_usage SET versions = %s, bytes = %s", int(size > 0), size)
        self.run_job(now)

    def counts(self, reads: int) -> dict[Payer, list[int]]:
        payer = Payer(self.bucket.tenant_id, self.bucket.pk, "acme", "photos")
        return {payer: [reads if name == "read_requests" else 0 for name in COUNTERS]}

    def read(self, reads: int, now: datetime) -> None:
        async def write(pool: MetadataPool) -> None:
            writer = BatchWriter(pool)
            writer.add(now.date(), self.counts(reads))
            await writer.write()

        self.with_pool(write)
        self.run_job(now)


@pytest.fixture
def site(
    control_databases: Databases, region: Region, tenant: Tenant, key_ring: KeyRing, regional: RegionalServices
) -> Iterator[Site]:
    """A region with the empty bucket `photos`, whose ledger starts on the first day."""
    Region.objects.update(created_at=at(1))
    Node.objects.create(node_id="one", region=region, cell=Cell.objects.get_or_create(region=region)[0])
    bucket = Bucket.objects.create(name="photos", tenant=tenant, region=region, state=BucketPhase.READY)
    made = Site(control_databases.regional_url, bucket)
    labels = "INSERT INTO bucket_state (bucket_id, name, tenant_id, tenant_name) VALUES (%s, 'photos', %s, 'acme')"
    made.sql(labels, bucket.pk, tenant.pk)
    made.sql("INSERT INTO bucket_usage (bucket_id) VALUES (%s)", bucket.pk)
    install(Deployment(key_ring, regional))
    try:
        made.run_job(at(1))
        yield made
    finally:
        install(None)


def by_day(column: str, now: datetime) -> dict[int, Any]:
    lines = report(UsageQuery(FIRST, date.max, by=("day",)), now).lines
    return {(line["day"] - FIRST).days + 1: line[column] for line in lines if line[column]}


def test_byte_hours_are_exact_across_midnights_and_a_standstill(site: Site) -> None:
    site.store(PETABYTE, at(1, 6))
    assert by_day("byte_hours", at(1, 8)) == {1: 2 * PETABYTE}
    site.store(3, at(1, 18))
    site.store(0, at(4, 12))
    site.run_job(at(6))
    assert by_day("byte_hours", at(9)) == {1: 12 * PETABYTE + 18, 2: 72, 3: 72, 4: 36}


def test_an_idle_region_writes_nothing_until_midnight(site: Site) -> None:
    site.store(5, at(1, 6))
    site.sql("ALTER TABLE usage_ledger ADD CHECK (false) NOT VALID")
    site.run_job(at(1, 23))
    assert UsageLedger.objects.get().reported_at == at(1, 6)


def test_versions_from_before_the_upgrade_get_their_class(site: Site) -> None:
    version = "INSERT INTO object_version (bucket_id, key, change, size, storage_class) VALUES (%s, %s, 1, %s, %s)"
    site.sql(version, site.bucket.pk, "old", 100, "GLACIER")
    site.sql("DELETE FROM class_change")
    site.sql(version, site.bucket.pk, "new", 20, "GLACIER")
    site.sql(version, site.bucket.pk, "plain", 3, None)
    for _ in range(2):
        site.with_pool(lambda pool: ClassRecount(pool).run(take_lease(site.url, "class-usage")))
    site.store(123, at(1, 23))
    site.sql("UPDATE object_version SET storage_class = 'STANDARD_IA' WHERE key = 'old'")
    site.sql("DELETE FROM object_version WHERE key = 'new'")
    site.store(103, at(2))
    assert by_day("byte_hours_by_class", at(2, 2)) == {
        1: {"GLACIER": 120, "STANDARD": 3},
        2: {"STANDARD": 6, "STANDARD_IA": 200},
    }


def test_a_batch_whose_response_was_lost_counts_once(site: Site) -> None:
    async def write(pool: MetadataPool) -> None:
        execute, writer = pool.execute, BatchWriter(pool)

        async def lose_response(*arguments: Any) -> int:
            await execute(*arguments)
            raise MetadataUnavailable("the connection was lost")

        writer.add(FIRST, site.counts(7))
        with pytest.MonkeyPatch.context() as patch, pytest.raises(MetadataUnavailable):
            patch.setattr(pool, "execute", lose_response)
            await writer.write()
        await UsageJob(pool).run(at(1, 1))
        writer.add(FIRST, site.counts(20))
        await writer.write()

    site.with_pool(write)
    site.run_job(at(1, 2))
    assert by_day("read_requests", at(2)) == {1: 27}


def test_a_restored_global_database_gets_the_missing_days_again(site: Site) -> None:
    site.store(1, at(1, 12))
    site.read(5, at(1, 13))
    saved = [*UsageLedger.objects.all(), *DailyUsage.objects.all()]
    site.read(6, at(1, 14))
    site.read(7, at(2, 14))
    DailyUsage.objects.all().delete()
    for row in saved:
        row.save()
    site.run_job(at(2, 15))
    assert by_day("read_requests", at(3)) == {1: 11, 2: 7}
    assert by_day("byte_hours", at(3)) == {1: 12, 2: 24}


@pytest.mark.parametrize(
    "loss",
    [
        "DELETE FROM usage_day; DELETE FROM usage_ledger",
        "UPDATE usage_day SET read_requests = 1; SELECT setval('usage_day_id_seq', 1)",
    ],
    ids=["from a backup", "from a dump"],
)
def test_a_restored_region_neither_repeats_nor_lowers_what_it_has_reported(site: Site, loss: str) -> None:
    site.store(1, at(1, 6))
    site.read(5, at(1, 7))
    site.sql(loss)
    site.run_job(at(1, 12))
    site.read(3, at(1, 13))
    assert by_day("read_requests", at(2)) == {1: 8}
    assert by_day("byte_hours", at(2)) == {1: 18}
    assert holdings.of_buckets([site.bucket.pk]) == {site.bucket.pk: (1, 1)}


def test_a_report_names_the_days_that_a_restore_has_lost(site: Site) -> None:
    site.store(1, at(1, 6))
    site.sql("DELETE FROM usage_day; DELETE FROM usage_ledger")
    site.run_job(at(5))
    site.run_job(at(7))
    assert report(UsageQuery(FIRST, date(2026, 3, 3)), at(7)).notes == [
        "The region us-east-1 has no record of its usage from 2026-03-01 06:00 UTC to 2026-03-05 00:00 UTC."
    ]
    assert report(UsageQuery(date(2026, 3, 6), date.max), at(7)).notes == []


def test_a_day_is_closed_only_with_its_whole_backlog(site: Site) -> None:
    counts = json.dumps([{"tenant_id": 1, "bucket_id": 1, "tenant": "a", "bucket": "b", "read_requests": 1}])
    site.sql("INSERT INTO usage_batch (day, counts) SELECT %s, %s FROM generate_series(1, 4500)", FIRST, counts)
    site.run_job(at(2, 5))
    assert by_day("read_requests", at(3)) == {1: 4500}


def test_a_clock_that_was_years_ahead_leaves_no_charges(site: Site) -> None:
    site.store(1, at(1, 6))
    site.run_job(at(2000))
    site.run_job(at(1, 7))
    site.store(0, at(1, 9))
    assert by_day("byte_hours", at(3000)) == {1: 3}


def test_a_quota_counts_a_bucket_only_in_the_region_that_serves_it(site: Site, origin: AuditOrigin) -> None:
    tenant_id = site.bucket.tenant_id
    site.store(9, at(1, 6))
    assert holdings.of_tenants([tenant_id], except_region="mars") == {tenant_id: (1, 9)}
    assert holdings.of_tenants([tenant_id], except_region=REGION) == {tenant_id: (0, 0)}
    Bucket.objects.update(region=regions.create("mars", origin=origin))
    assert holdings.of_tenants([tenant_id]) == {tenant_id: (0, 0)}


def command(*arguments: str) -> str:
    output = io.StringIO()
    call_command("usage_show", "--from", "2026-03-01", *arguments, stdout=output)
    return output.getvalue()


def test_the_command_fails_until_every_region_has_closed_the_last_day(site: Site) -> None:
    site.store(2, at(1, 12))
    site.read(4, at(2, 0.001))
    with pytest.raises(CommandError, match="us-east-1 has reported its usage only until 2026-03-02 00:00 UTC"):
        command("--to", "2026-03-01")
    site.run_job(at(2, 0.1))
    [line] = json.loads(command("--to", "2026-03-01", "--by", "day,region", "--format", "json"))
    assert (line["day"], line["region"], line["byte_hours_by_class"]) == ("2026-03-01", REGION, {"STANDARD": 24})


def test_the_report_outlives_its_subjects_and_keeps_names_as_text(site: Site) -> None:
    site.store(2, at(1, 12))
    site.run_job(at(2, 1))
    DailyUsage.objects.update(tenant="-acme")
    for model in (Bucket, Tenant, Node, Cell, Region):
        model.objects.all().delete()
    printed = shell_block("operate/usage.md", "admin usage", {"2026-01-01": "2026-03-01", "2026-01-31": "2026-03-01"})
    text = command(*printed.split()[4:], "--bucket", "photos")
    [line] = csv.DictReader(io.StringIO(text))
    assert list(line.items())[:6] == [
        ("region", REGION),
        ("tenant", "'-acme"),
        ("tenant_id", str(site.bucket.tenant_id)),
        ("bucket", "photos"),
        ("byte_hours", "24"),
        ("byte_hours_STANDARD", "24"),
    ]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (("--to", "2026-02-30"), "2026-02-30.*a day that exists"),
        (("--to", "2026-02-28"), "after the last day, 2026-02-28"),
        (("--to", "9999-12-31"), "have not begun"),
        (("--by", "tenants"), "tenants.*day, region, tenant, bucket"),
        (("--region", "usa"), "usa"),
        (("--tenant-name", "acne"), "acne"),
        (("--bucket", "fotos"), "fotos"),
    ],
)
def test_a_mistake_is_named(site: Site, arguments: tuple[str, ...], message: str) -> None:
    with pytest.raises(CommandError, match=message):
        command(*arguments)
