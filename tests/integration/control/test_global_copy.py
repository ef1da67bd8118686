"""A region's copy of the global database equals it after any history, and takes only changes that it can hand back."""

from __future__ import annotations

import random
from collections.abc import Callable
from contextlib import suppress
from datetime import timedelta
from typing import Any
from uuid import uuid4

import psycopg
import pytest
from django.db import connections
from django.utils import timezone

from control.global_copy import transfer
from control.global_copy.local_changes import REFUSED
from control.global_copy.transfer import GlobalCopy
from control.models import App, AuditEntry, QueuedChange, Region, Tenant
from control.services.accounts import apps, tenants
from control.services.origin import AuditOrigin
from control.services.topology import region_copies
from dataplane.crypto.keys import KeyRing
from dataplane.errors import DomainError
from dataplane.metadata.models import GlobalCopyRow, LeaseRow
from dataplane.metadata.models.region import DEPLOYMENT_LEASE
from tests.support.postgres import Databases, dump_database, restore_database

_TABLES = (
    "SELECT tablename FROM pg_tables WHERE starts_with(tablename, 'control_') AND tablename <> 'control_auditentry'"
)
_RELATE = """
    INSERT INTO control_relation (tenant_id, object_type, object_id, relation, subject_type, subject_id,
        subject_relation, caveat, context)
    SELECT id, 'folder', %s, 'reader', 'user', 'ann', '...', '', %s::jsonb FROM control_tenant ON CONFLICT DO NOTHING
    """


@pytest.fixture
def copy(region: Region) -> GlobalCopy:
    region.database_id = uuid4()
    region.save()
    cursor = {"id": str(region.database_id)}
    LeaseRow.objects.create(name=DEPLOYMENT_LEASE, holder="", token=1, expires=timezone.now(), cursor=cursor)
    made = GlobalCopy(region.name, timedelta(days=1))
    settle(made)
    return made


def settle(copy: GlobalCopy) -> None:
    """Run the steward's job until the copy is usable, without waiting for a new one to age."""
    for _ in range(3):
        copy.keep_current()
        GlobalCopyRow.objects.update(loaded_at=timezone.now() - timedelta(hours=1))


def run(url: str, statement: str, *parameters: object) -> list[Any]:
    with psycopg.connect(url) as connection:
        cursor = connection.execute(statement, parameters or None)
        return cursor.fetchall() if cursor.description else []


def is_usable(databases: Databases) -> bool:
    return bool(run(databases.regional_url, transfer.REMAINING_SECONDS)[0][0] > 0)


def assert_equal(databases: Databases) -> None:
    names = [name for (name,) in run(databases.regional_url, _TABLES)]
    assert {"control_credential", "control_relation", "control_store"} <= set(names)
    query = " UNION ALL ".join(f"SELECT '{name}', t::text FROM {name} t" for name in names)
    assert sorted(run(databases.regional_url, query)) == sorted(run(databases.global_url, query))


def restore(url: str, dump: bytes) -> None:
    connections.close_all()
    restore_database(url, dump)


def test_the_copy_follows_any_history(
    copy: GlobalCopy, control_databases: Databases, origin: AuditOrigin, key_ring: KeyRing, seed: str
) -> None:
    chance = random.Random(seed)
    url, names = control_databases.global_url, ["acme", "globex", "initech"]

    def any_of(model: Any) -> Any:
        return chance.choice(list(model.objects.order_by("pk")))

    def lose_acknowledgement() -> None:
        def cut(execute: Callable[..., Any], sql: str, *rest: Any) -> Any:
            if "id = ANY" in sql:
                raise ConnectionError
            return execute(sql, *rest)

        with suppress(ConnectionError), connections["default"].execute_wrapper(cut):
            copy.catch_up()

    steps: list[Callable[[], object]] = [
        lambda: tenants.create(chance.choice(names), origin=origin),
        lambda: tenants.update(any_of(Tenant), enabled=chance.random() < 0.5, origin=origin),
        lambda: tenants.delete(any_of(Tenant), origin=origin),
        lambda: apps.create(any_of(Tenant), chance.choice(names), key_ring=key_ring, origin=origin),
        lambda: apps.reset_secret(any_of(App), key_ring=key_ring, origin=origin),
        lambda: apps.delete(any_of(App), origin=origin),
        lambda: run(url, _RELATE, chance.choice(["a", "it's", "100%s", 'ü\\"\t']), chance.choice([None, "null", "{}"])),
        lambda: run(url, "UPDATE control_relation SET object_id = object_id || md5(object_id)"),
        lambda: run(url, "DELETE FROM control_relation WHERE length(object_id) > 9"),
        lose_acknowledgement,
    ]
    loaded = GlobalCopyRow.objects.get().loaded_at
    for _ in range(25):
        for step in chance.choices(steps, k=6):
            with suppress(DomainError, IndexError):
                step()
        copy.catch_up()
        assert_equal(control_databases)
    assert (GlobalCopyRow.objects.get().loaded_at, QueuedChange.objects.count()) == (loaded, 0)


@pytest.mark.parametrize("event", ["global restore", "regional restore", "migration", "truncation", "expiry"])
def test_a_copy_that_the_queue_cannot_correct_is_loaded_again(
    event: str, copy: GlobalCopy, control_databases: Databases, origin: AuditOrigin
) -> None:
    url = control_databases.regional_url if event == "regional restore" else control_databases.global_url
    dump = dump_database(url)
    run(control_databases.global_url, _RELATE, str(tenants.create("acme", origin=origin).pk), None)
    copy.catch_up()
    assert is_usable(control_databases)
    if event.endswith("restore"):
        restore(url, dump)
    elif event == "migration":
        run(url, "ALTER TABLE control_tenant ADD note text DEFAULT 'new'")
        run(url, "INSERT INTO django_migrations (app, name, applied) VALUES ('control', '9999_note', now())")
    elif event == "truncation":
        run(url, "TRUNCATE control_relation")
    else:
        run(url, "UPDATE control_regioncopy SET expires_at = now() - interval '2 hours'")
        run(url, "DELETE FROM control_relation")
    if event != "regional restore":  # That one must be noticed without a link.
        copy.catch_up()
    assert not is_usable(control_databases)
    settle(copy)
    assert is_usable(control_databases)
    assert_equal(control_databases)


@pytest.mark.parametrize(
    "statement",
    [
        "UPDATE control_app SET enabled = true",
        "UPDATE control_tenant SET enabled = false, bucket_limit = 1",
        "UPDATE control_credential SET sealed_secret = ''",
        "UPDATE control_region SET has_unclaimed_buckets = true",
        "INSERT INTO control_tenant (name) VALUES ('new')",
        "DELETE FROM control_credential",
    ],
)
def test_the_copy_refuses_what_could_conflict(
    statement: str, app: App, copy: GlobalCopy, control_databases: Databases, origin: AuditOrigin
) -> None:
    apps.set_enabled(app, enabled=False, origin=origin)
    copy.catch_up()
    with pytest.raises(psycopg.Error) as refused:
        run(control_databases.regional_url, statement)
    assert refused.value.sqlstate == REFUSED


@pytest.mark.parametrize("is_reloaded", [False, True])
def test_what_was_disabled_in_the_copy_joins_the_changes_made_elsewhere(
    is_reloaded: bool, tenant: Tenant, copy: GlobalCopy, control_databases: Databases, origin: AuditOrigin
) -> None:
    run(control_databases.regional_url, "UPDATE control_tenant SET enabled = false")
    run(
        control_databases.regional_url,
        "INSERT INTO control_auditentry (actor, action, target, tenant, reason, request_id, is_converted) "
        "VALUES ('command:root', 'tenant.disable', '100%', 'acme', '', '', true)",
    )
    tenants.update(tenant, bucket_limit=7, origin=origin)
    if is_reloaded:
        copy.withdraw()
    settle(copy)
    assert list(Tenant.objects.values_list("enabled", "bucket_limit")) == [(False, 7)]
    assert [entry.target for entry in AuditEntry.objects.filter(action="tenant.disable")] == ["100%"]
    assert_equal(control_databases)


def test_a_region_is_unreached_until_it_confirms_the_change(
    tenant: Tenant, copy: GlobalCopy, control_databases: Databases, region: Region, origin: AuditOrigin
) -> None:
    def unreached() -> list[str]:
        return [each.name for each in region_copies.await_delivery("elsewhere", 0)]

    assert unreached() == []
    tenants.update(tenant, enabled=False, origin=origin)
    assert unreached() == [region.name]
    copy.catch_up()
    assert unreached() == []
    # The record in an old dump has expired, although the region may have renewed its copy since.
    run(control_databases.global_url, "UPDATE control_regioncopy SET expires_at = now() - interval '1 day'")
    assert unreached() == [region.name]


def test_only_a_tenants_own_checks_wait_for_its_relationships(
    tenant: Tenant, copy: GlobalCopy, control_databases: Databases
) -> None:
    run(control_databases.global_url, _RELATE, "recipes", None)
    assert [copy.has_queued_changes(each) for each in (tenant.pk, tenant.pk + 1, None)] == [True, False, False]
    copy.keep_current()
    assert_equal(control_databases)


def test_a_removed_copy_leaves_nothing_to_maintain(
    tenant: Tenant, copy: GlobalCopy, control_databases: Databases, origin: AuditOrigin
) -> None:
    tenants.update(tenant, enabled=False, origin=origin)
    copy.remove()
    tenants.update(tenant, enabled=True, origin=origin)
    assert (QueuedChange.objects.count(), run(control_databases.regional_url, _TABLES)) == (0, [])
