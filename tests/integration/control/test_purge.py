"""The purge of a tenant, with the region's turns taken by the test at chosen moments."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from io import StringIO
from itertools import count
from types import SimpleNamespace
from typing import Any
from uuid import uuid4

import pytest
from django.core.management import CommandError, call_command
from django.db import OperationalError, connections, transaction

from anvil_durability.backup.rows.replace_rows import load_global, load_regional
from anvil_durability.backup.rows.tables import columns_of, dump_table
from control import deployment
from control.deployment import Deployment, RegionalServices
from control.models import (
    App,
    BackupSchedule,
    Bucket,
    BucketPhase,
    Cell,
    Node,
    PurgePhase,
    Region,
    Role,
    Tenant,
    TenantPurge,
)
from control.services.accounts import admin_users, purge_stops, tenants
from control.services.buckets import buckets, regional_states, unclaimed_buckets
from control.services.origin import AuditOrigin
from control.services.tenancy import purge, regional_purge
from control.services.tenancy.purge_traces import Lifetimes
from control.services.topology import regions
from dataplane.crypto.keys import KeyRing
from dataplane.errors import Conflict, InUse
from dataplane.metadata.buckets.bucket_states import RegionalBucketStates
from dataplane.metadata.models import BucketStateRow, ClosedTenantRow, ObjectVersionRow, VectorBucketRow
from tests.integration.control.conftest import REGION

ORIGIN = AuditOrigin("user:ann")
REGIONAL = RegionalServices(REGION, RegionalBucketStates())
LIFETIMES = Lifetimes(3600, 60, 60, None, 60, 60, 0)


class Steward:
    """Stands in for the command's clock. Each of its pauses is a second, in which the region takes a turn."""

    def __init__(self) -> None:
        self.seconds = 0
        self.after_turn: Callable[[], object] = lambda: None

    def turn(self, _seconds: float = 0) -> None:
        self.seconds += 1
        regional_purge.advance(REGION, lambda: LIFETIMES)
        self.after_turn()


@pytest.fixture(autouse=True)
def steward(region: Region, tenant: Tenant, key_ring: KeyRing, monkeypatch: pytest.MonkeyPatch) -> Iterator[Steward]:
    Region.objects.update(database_id=uuid4())
    made, before = Steward(), deployment.get_deployment_or_none()
    monkeypatch.setattr(purge, "time", SimpleNamespace(sleep=made.turn, monotonic=lambda: made.seconds))
    deployment.install(Deployment(key_ring, REGIONAL))
    tenants.update(tenant, enabled=False, origin=ORIGIN)
    yield made
    deployment.install(before)


@pytest.fixture
def bucket(tenant: Tenant) -> Bucket:
    return new_bucket(tenant, "records")


def new_bucket(tenant: Tenant, name: str) -> Bucket:
    row = buckets.create(name, tenant_id=tenant.pk, region=REGION, object_lock=True, origin=ORIGIN, regional=REGIONAL)
    put(row, "free")
    return row


def put(bucket: Bucket, key: str, **lock: Any) -> None:
    ObjectVersionRow.objects.create(
        bucket_id=bucket.pk, key=key, version_id="v1", is_current=True, size=1, body=b"x", etag="e", change=1, **lock
    )


def run(*flags: str) -> Any:
    output = StringIO()
    call_command("tenants_delete", "--name", "acme", "--format", "json", *flags, stdout=output, stderr=StringIO())
    return json.loads(output.getvalue())


def confirm() -> Any:
    return run("--purge", "--yes")


def is_deleting() -> bool:
    return TenantPurge.objects.filter(phase=PurgePhase.DELETING).exists()


def interrupt_once(steward: Steward, condition: Callable[[], bool]) -> None:
    """Confirm the purge, and end the command after the first turn that meets the condition."""

    def interrupt() -> None:
        if condition():
            raise KeyboardInterrupt

    steward.after_turn = interrupt
    with pytest.raises(KeyboardInterrupt):
        confirm()
    steward.after_turn = lambda: None


def test_only_a_disabled_tenant_is_purged_and_only_with_both_flags(tenant: Tenant, bucket: Bucket) -> None:
    for flags, message in ((["--yes"], "--yes confirms --purge"), (["--purge"], "Nothing was deleted.*add --yes")):
        with pytest.raises(CommandError, match=message):
            run(*flags)
    tenants.update(tenant, enabled=True, origin=ORIGIN)
    with pytest.raises(CommandError, match="is enabled"):
        confirm()
    assert ObjectVersionRow.objects.count() == 1
    assert not TenantPurge.objects.exists()


@pytest.mark.parametrize("mode", ["GOVERNANCE", "COMPLIANCE"])
def test_a_retention_is_named_with_its_end(bucket: Bucket, steward: Steward, mode: str) -> None:
    for year in (2020, 2098, 2099):
        put(bucket, f"until-{year}", lock_mode=mode, retain_until=datetime(year, 1, 1, tzinfo=UTC))
    for flags in (["--purge"], ["--purge", "--yes"]):
        with pytest.raises(CommandError, match=rf"retention \(2\).*'until-2099'.*{mode} mode until 2099-01-01T00:00"):
            run(*flags)
    assert ObjectVersionRow.objects.count() == 4
    steward.turn()
    ObjectVersionRow.objects.filter(key__startswith="until").update(retain_until=datetime(2020, 1, 1, tzinfo=UTC))
    assert confirm()["deleted"]["regions"][REGION]["versions"] == 4
    assert not ObjectVersionRow.objects.exists()


def test_no_lock_and_no_bucket_can_appear_after_the_check(tenant: Tenant, bucket: Bucket, steward: Steward) -> None:
    other, refusals = new_bucket(tenants.create("globex", origin=ORIGIN), "other"), count()

    def race() -> None:
        steward.after_turn = lambda: None
        with pytest.raises(OperationalError, match="being purged"):
            put(bucket, "late", legal_hold=True)
        with pytest.raises(OperationalError, match="being purged"):
            ObjectVersionRow.objects.filter(bucket_id=bucket.pk).update(legal_hold=True)
        with pytest.raises(Conflict, match="being purged"):
            new_bucket(tenant, "late")
        put(other, "late", legal_hold=True)
        next(refusals)

    steward.after_turn = race
    confirm()
    assert next(refusals) == 1
    assert list(ObjectVersionRow.objects.values_list("bucket_id", flat=True)) == [other.pk, other.pk]


def test_enabling_the_tenant_during_the_check_ends_the_purge(tenant: Tenant, bucket: Bucket, steward: Steward) -> None:
    steward.after_turn = lambda: tenants.update(tenant, enabled=True, origin=ORIGIN)
    with pytest.raises(CommandError, match="has deleted nothing"):
        confirm()
    steward.turn()
    put(bucket, "held", legal_hold=True)
    assert ObjectVersionRow.objects.count() == 2


def test_an_interrupted_purge_cannot_be_undone_and_survives_a_restart(
    tenant: Tenant, bucket: Bucket, steward: Steward
) -> None:
    interrupt_once(steward, is_deleting)
    with pytest.raises(Conflict, match="being purged"):
        tenants.update(tenant, enabled=True, origin=ORIGIN)
    regional_states.reconcile(REGION)
    assert BucketStateRow.objects.get().deleted
    first = confirm()
    assert first["deleted"]["regions"][REGION].items() >= {("buckets", 1), ("versions", 1)}
    assert confirm() == first

    successor = tenants.create("acme", origin=ORIGIN, inherits=True)
    new_bucket(successor, "records")
    with pytest.raises(CommandError, match="is enabled"):
        confirm()
    steward.turn()
    assert ObjectVersionRow.objects.count() == 1


def test_a_region_that_falls_silent_halfway_is_named_until_it_is_gone(bucket: Bucket, steward: Steward) -> None:
    europe = regions.create("europe", origin=ORIGIN)
    Region.objects.filter(pk=europe.pk).update(database_id=uuid4())

    def answer_the_check() -> None:
        for row in TenantPurge.objects.filter(phase=PurgePhase.CHECK):
            row.reports[str(europe.pk)] = {"phase": row.phase, "is_done": True}
            row.save()

    steward.after_turn = answer_the_check
    with pytest.raises(CommandError, match=r"not finished.*45 seconds: europe\."):
        confirm()
    assert Tenant.objects.exists()
    call_command("regions_delete", "--name", "europe", "--lost", "--yes", stdout=StringIO(), stderr=StringIO())
    assert ("europe", "deleted region") in {(each["region"], each["place"]) for each in confirm()["traces"]}


def test_unclaimed_buckets_go_too_and_one_without_an_owner_stops_the_purge(bucket: Bucket) -> None:
    Bucket.objects.all().delete()
    nameless = BucketStateRow.objects.create(bucket_id=bucket.pk + 1)
    with pytest.raises(CommandError, match="may be the tenant's"):
        confirm()
    nameless.delete()
    assert confirm()["deleted"]["regions"][REGION]["unclaimed_buckets"] == 1
    assert not ObjectVersionRow.objects.exists()


def test_nodes_of_the_last_release_stop_the_purge(region: Region) -> None:
    Node.objects.create(
        node_id="old", region=region, cell=Cell.objects.create(region=region, name="c"), version="0.4.0"
    )
    with pytest.raises(CommandError, match=f"Upgrade the regions {REGION}"):
        confirm()


def test_the_traces_follow_the_backup_schedules(region: Region) -> None:
    for place, paused in (("/daily", False), ("/paused", True)):
        BackupSchedule.objects.create(region=region, place=place, every_seconds=86_400, keep=30, paused=paused)
    until = {each["place"]: each["until"] for each in confirm()["traces"]}
    assert timedelta(days=30) < datetime.fromisoformat(until["backups in /daily"]) - datetime.now(UTC) < timedelta(32)
    assert until["backups in /paused"] is until["snapshots"] is None


def test_the_dates_of_contents_name_what_delays_them(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(globals(), "LIFETIMES", LIFETIMES._replace(tier_seconds=60))
    keeps = {each["place"]: each["keeps"] for each in confirm()["traces"]}
    for place in ("drives", "packs", "tiers"):
        assert all(delay in keeps[place] for delay in ("running backup", "queued deletions", "is down"))


def test_an_app_that_a_user_has_retained_in_another_tenant_stays(tenant: Tenant) -> None:
    beta = tenants.create("beta", origin=ORIGIN)
    moved, _ = (
        admin_users.create(name, password="a long password", role=Role.MEMBER, tenant=owner, origin=ORIGIN)
        for name, owner in (("moved", beta), ("own", tenant))
    )
    admin_users.update(moved, role=Role.TENANT_ADMIN, tenant=tenant, origin=ORIGIN)
    with pytest.raises(InUse):
        tenants.delete(tenant, origin=ORIGIN)
    assert confirm()["deleted"]["accounts"].items() >= {("console_users", 2), ("apps", 1)}
    assert list(App.objects.values_list("tenant__name", "name")) == [("beta", "moved")]


@pytest.mark.parametrize("is_kept", [True, False])
def test_a_restored_order_waits_for_the_operator(
    tenant: Tenant, bucket: Bucket, steward: Steward, is_kept: bool
) -> None:
    interrupt_once(steward, is_deleting)
    with transaction.atomic():
        database, table = connections["default"].connection, TenantPurge._meta.db_table
        columns = columns_of(database, table)
        saved = [bytes(line) for line in dump_table(database, table, columns)]
        load_global(database, REGION, [(table, columns, iter(saved))])
    for _ in range(5):
        steward.turn()
    [message] = purge_stops.describe()
    assert "--name acme --purge --yes" in message
    assert ObjectVersionRow.objects.count() == 1
    if is_kept:
        tenants.update(tenant, enabled=True, origin=ORIGIN)
        assert (Bucket.objects.get().state, BucketStateRow.objects.get().deleted) == (BucketPhase.READY, False)
        put(bucket, "held", legal_hold=True)
    else:
        assert confirm()["deleted"]["regions"][REGION]["versions"] == 1
        assert not ObjectVersionRow.objects.exists()
    assert purge_stops.describe() == []


def test_an_order_for_an_enabled_tenant_is_stopped(bucket: Bucket, steward: Steward) -> None:
    interrupt_once(steward, is_deleting)
    Tenant.objects.update(enabled=True)
    for _ in range(5):
        steward.turn()
    assert (ObjectVersionRow.objects.count(), BucketStateRow.objects.get().deleted) == (1, False)


@pytest.mark.parametrize("has_begun", [False, True])
def test_only_a_begun_deletion_takes_the_vectors_of_a_lost_tenant(
    tenant: Tenant, steward: Steward, has_begun: bool
) -> None:
    VectorBucketRow.objects.create(tenant_id=tenant.pk, name="vectors")
    interrupt_once(steward, is_deleting if has_begun else ClosedTenantRow.objects.exists)
    TenantPurge.objects.all().delete()
    Tenant.objects.all().delete()
    steward.turn()
    assert [each.name for each in unclaimed_buckets.find(REGION)] == ([] if has_begun else ["vectors"])
    assert not ClosedTenantRow.objects.filter(ended=None).exists()


def test_a_hold_that_a_restore_brings_back_can_be_removed(tenant: Tenant, bucket: Bucket, steward: Steward) -> None:
    interrupt_once(steward, is_deleting)
    with transaction.atomic("regional"):
        load_regional(connections["regional"].connection, REGION, [])
        BucketStateRow.objects.update(deleted=False)
        put(bucket, "held", legal_hold=True, lock_mode="GOVERNANCE", retain_until=datetime(2020, 1, 1, tzinfo=UTC))
    with pytest.raises(CommandError, match=r"legal hold.*tenants enable --name acme"):
        confirm()
    held = ObjectVersionRow.objects.filter(key="held")
    with pytest.raises(OperationalError, match="being purged"):
        held.update(retain_until=datetime(2099, 1, 1, tzinfo=UTC))

    tenants.update(tenant, enabled=True, origin=ORIGIN)
    held.update(legal_hold=False)  # The region has not opened the tenant yet.
    steward.turn()
    assert (Bucket.objects.get().state, ObjectVersionRow.objects.count()) == (BucketPhase.READY, 2)
    tenants.update(tenant, enabled=False, origin=ORIGIN)
    confirm()
    assert not ObjectVersionRow.objects.exists()
