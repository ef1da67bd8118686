"""The rewrap job moves all rows to the current server key, and reports completion only when that is safe."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from importlib import import_module
from typing import Any

import psycopg
import pytest
from django.apps import apps
from django.db import connection, models
from django.db.models.functions import Now

from anvil_durability.cluster import secret_sync
from anvil_durability.server_keys.node_keys import record_node_keys
from anvil_durability.server_keys.rewrap_job import RewrapJob, RewrapPacing
from anvil_durability.server_keys.rewrap_state import RewrapPhase, read_rewrap_state
from anvil_durability.server_keys.status import advice
from anvil_durability.server_keys.wrapped_columns import WRAPPED_TABLES
from control.deployment import Deployment, RegionalServices
from control.models import (
    AdminUser,
    App,
    BackupSchedule,
    Credential,
    Node,
    NodeState,
    Region,
    Remote,
    SecretRotation,
    Webhook,
)
from control.services import backup_schedules
from control.services.accounts import credentials, external_identities, remotes, second_factors, webhooks
from control.services.origin import AuditOrigin
from control.services.topology import nodes
from control.sign_in import oidc_grants
from dataplane.contracts.objects import InlineBody
from dataplane.contracts.storage import Encryption
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.models import LeaseRow, ObjectVersionRow, PersonalDbKeyRow
from dataplane.metadata.tasks.lease_rows import LeaseRows
from dataplane.personaldb import signing
from dataplane.tasks.leased import LeaseManager
from tests.integration.control.conftest import REGION
from tests.support.postgres import Databases

KEYS = {"k1": b"1" * 32, "k2": b"2" * 32}
OLD, NEW = (KeyRing(key_id, {key_id: key}) for key_id, key in KEYS.items())
ORIGIN = AuditOrigin("test")


@pytest.fixture(autouse=True)
def _rotated_node(region: Region) -> None:
    start_node("a")


def start_node(node_id: str, current_id: str = "k2", keys: dict[str, bytes] = KEYS) -> None:
    record_node_keys(node_id, current_id, keys)
    nodes.register_node(node_id, region=REGION, origin=ORIGIN)


def run_job(keys: dict[str, bytes] = KEYS, rows: LeaseRows | None = None, **pacing: Any) -> RewrapPhase:
    """Run the job once, as a new steward would, and return the resulting phase."""

    async def run() -> None:
        leases = rows or LeaseRows()
        job = RewrapJob(
            "k2", keys, leases, replace(RewrapPacing(page_rows=2, pause_factor=0, settle_seconds=0), **pacing)
        )
        try:
            await job.periodic_job(LeaseManager(leases, "test")).run()
        finally:
            await leases.close()

    asyncio.run(run())
    return read_rewrap_state().phase


def complete() -> None:
    assert [run_job(), run_job()] == [RewrapPhase.REWRAPPING, RewrapPhase.COMPLETE]


def put(key: str, ring: KeyRing = OLD, data: bytes = b"data") -> None:
    body = Envelope(ring).seal_inline(data)
    assert body.encryption is not None
    values = {"body": body.data, "encryption_key_id": ring.current_id, "wrapped_key": body.encryption.wrapped_key}
    ObjectVersionRow.objects.update_or_create(bucket_id=1, key=key, change=1, defaults=values)


def read_with_new_key(key: str) -> bytes:
    row = ObjectVersionRow.objects.get(key=key)
    return Envelope(NEW).open_inline(InlineBody(row.body, Encryption(row.encryption_key_id, row.wrapped_key)))


def test_every_encrypted_column_is_listed() -> None:
    encrypted = {
        (model._meta.db_table, field.name)
        for model in apps.get_models()
        for field in model._meta.fields
        if isinstance(field, models.BinaryField | models.JSONField) and ("seal" in field.name or "wrap" in field.name)
    }
    encrypted.remove(("control_formsubmission", "sealed_result"))  # Its key comes from the browser.
    assert encrypted == {(table.name, column.name) for table in WRAPPED_TABLES for column in table.columns}


def test_secrets_open_without_the_old_key(app: App, region: Region) -> None:
    old: dict[str, Any] = {"key_ring": OLD, "origin": ORIGIN}
    keys = [credentials.issue(app, **old), credentials.issue(app, service_account={}, **old)]
    hook = webhooks.create(app.tenant, "hook", "https://example.com/", credential="token", **old)
    remote = {"url": "http://127.0.0.1:9", "region": REGION, "access_key": "access", "secret_key": "remote-secret"}
    remotes.create(app.tenant, "remote", remote, **old)
    place = backup_schedules.BackupDestination("s3://backups", bucket="backups", secret_key="backup secret")
    backup_schedules.put(region, place, backup_schedules.ScheduleSettings(), node_id="", resume=False, **old)
    user = AdminUser.objects.create(username="alice", password="otp$")
    AdminUser.objects.update(
        otp_key_id="k1", otp_sealed_secret=OLD.seal(b"otp", second_factors.secret_context(user))[1]
    )
    SecretRotation.objects.create(key_id="k1", sealed_secrets=OLD.seal(b"[]", secret_sync.ENCRYPTION_CONTEXT)[1])
    signer = signing.new_key(OLD)
    PersonalDbKeyRow.objects.create(name=signer.name, server_key_id="k1", sealed_key=signer.sealed_key)

    complete()

    for key in keys:
        assert credentials.has_secret(Credential.objects.get(pk=key.credential.pk), key.secret_key, key_ring=NEW)
    assert webhooks.decrypt_secret(Webhook.objects.get(), key_ring=NEW) == hook.secret
    assert webhooks.decrypt_credential(Webhook.objects.get(), key_ring=NEW) == "token"
    assert remotes.decrypt_secret(Remote.objects.get(), key_ring=NEW) == "remote-secret"
    assert backup_schedules.destination_of(BackupSchedule.objects.get(), NEW).secret_key == "backup secret"
    for rows, context in (
        (AdminUser.objects.values_list("otp_key_id", "otp_sealed_secret"), second_factors.secret_context(user)),
        (SecretRotation.objects.values_list("key_id", "sealed_secrets"), secret_sync.ENCRYPTION_CONTEXT),
        (PersonalDbKeyRow.objects.values_list("server_key_id", "sealed_key"), signing.secret_context(signer.name)),
    ):
        assert NEW.open(*rows.get(), context)


def test_a_refresh_token_that_rotates_during_rewrapping_is_saved(
    regional: RegionalServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    ring = OLD
    monkeypatch.setattr(oidc_grants, "get_deployment", lambda: Deployment(ring, regional))
    grant = oidc_grants.RefreshGrant(token="1", client_id="c", claims={}, is_offline=True, has_groups_in_id_token=False)
    identity = external_identities.ensure("issuer", "subject")
    assert oidc_grants.swap(identity, grant)
    identity.refresh_from_db()
    ring = KeyRing("k2", KEYS)
    complete()

    assert oidc_grants.swap(identity, replace(grant, token="2"))
    assert not oidc_grants.swap(identity, replace(grant, token="outdated"))
    identity.refresh_from_db()
    assert oidc_grants.load(identity).token == "2"


def upgrade_after_a_rollback_to_the_first_version(node_id: str) -> None:
    Node.objects.filter(node_id=node_id).update(version="0.1.0")
    with connection.cursor() as cursor:
        import_module("control.migrations.0064_minimum_version").convert(None, cursor)


def test_nothing_changes_until_all_nodes_agree() -> None:
    put("object")
    for disagree in (
        lambda: start_node("b", "k1"),
        lambda: start_node("b", "k2", {**KEYS, "k2": b"x" * 32}),
        lambda: (start_node("b"), upgrade_after_a_rollback_to_the_first_version("b")),
    ):
        disagree()
        assert run_job() is RewrapPhase.WAITING_FOR_NODES
        assert ObjectVersionRow.objects.get().encryption_key_id == "k1"
    assert "Node b: unknown key" in advice(read_rewrap_state())
    Node.objects.filter(node_id="b").update(state=NodeState.REMOVED)
    complete()
    assert read_with_new_key("object") == b"data"


def test_completion_lasts_until_a_node_uses_another_key_or_a_restore_runs() -> None:
    complete()
    finished = list(LeaseRow.objects.values())
    start_node("a")
    start_node("joined")
    assert run_job() is RewrapPhase.COMPLETE
    assert list(LeaseRow.objects.values()) == finished

    start_node("a", "k1")
    start_node("a")
    complete()

    LeaseRow.objects.create(name="restore/1", holder="command", token=1, expires="2100-01-01T00:00:00Z")
    assert run_job() is RewrapPhase.WAITING_FOR_RESTORE
    LeaseRow.objects.update(expires=Now())
    complete()


def test_a_late_copy_needs_another_pass_after_a_delay() -> None:
    run_job()
    put("copy")
    assert run_job(settle_seconds=3600) is RewrapPhase.WAITING_TO_VERIFY
    assert run_job() is RewrapPhase.WAITING_TO_VERIFY
    assert read_with_new_key("copy") == b"data"
    start_node("a", keys={"k2": KEYS["k2"]})
    assert "removed before rewrapping was complete" in " ".join(advice(read_rewrap_state()))


def test_another_steward_resumes_a_pass_and_only_the_keys_change() -> None:
    class LostMidway(LeaseRows):
        async def save_cursor(self, name: str, holder: str, token: int, cursor: Any) -> bool:
            return await super().save_cursor(name, holder, token, cursor) and not cursor["rewrapped"]

    for key in "abcde":
        put(key)
    ObjectVersionRow.objects.filter(key="e").update(body=None)
    rows = ObjectVersionRow.objects.order_by("pk")
    before = list(rows.values())
    run_job(rows=LostMidway(), work_seconds=0)
    assert rows.filter(encryption_key_id="k2").count() == 2
    run_job()
    progress = read_rewrap_state().progress
    assert (progress.pass_number, progress.scanned, progress.rewrapped) == (1, 5, 5)
    for old, new in zip(before, rows.values(), strict=True):
        assert {name for name in old if old[name] != new[name]} == {"encryption_key_id", "wrapped_key"}


def test_a_concurrent_overwrite_wins() -> None:
    class OverwritingRing(KeyRing):
        def wrap(self, data_key: bytes, binding: bytes) -> Encryption:
            put("object", OLD, b"overwritten")
            return super().wrap(data_key, binding)

    put("object")
    page = WRAPPED_TABLES[-1].rewrap_page(OverwritingRing("k2", KEYS), None, 10)
    assert (page.found, page.rewrapped) == (1, 0)
    complete()
    assert read_with_new_key("object") == b"overwritten"


def test_a_locked_row_is_skipped_and_prevents_completion(control_databases: Databases) -> None:
    put("locked")
    put("free")
    with psycopg.connect(control_databases.regional_url) as writer:
        writer.execute("SELECT FROM object_version WHERE key = 'locked' FOR UPDATE")
        assert [run_job(), run_job()] == [RewrapPhase.REWRAPPING] * 2
        assert read_with_new_key("free") == b"data"
    complete()
    assert read_with_new_key("locked") == b"data"


def test_a_missing_key_blocks_completion_until_it_is_added() -> None:
    all_keys = {**KEYS, "k0": b"0" * 32}
    put("oldest", KeyRing("k0", all_keys))
    put("old")
    assert [run_job(), run_job(), run_job()][1:] == [RewrapPhase.BLOCKED] * 2
    assert read_rewrap_state().progress.pass_number == 2
    assert "these keys: k0" in " ".join(advice(read_rewrap_state()))
    assert read_with_new_key("old") == b"data"
    start_node("a", keys=all_keys)
    assert [run_job(all_keys), run_job(all_keys)] == [RewrapPhase.REWRAPPING, RewrapPhase.COMPLETE]
    assert read_with_new_key("oldest") == b"data"


def test_a_removed_key_is_reported_until_a_pass_finds_no_use_of_it() -> None:
    only_new = {"k2": KEYS["k2"]}
    put("old")
    start_node("a", keys=only_new)
    assert run_job(only_new, settle_seconds=3600) is RewrapPhase.BLOCKED
    assert read_rewrap_state().missing_ids == ["k1"]
    start_node("a")
    assert read_rewrap_state().missing_ids == []
    complete()
    start_node("a", keys=only_new)
    assert read_rewrap_state().phase is RewrapPhase.IDLE


def test_another_key_under_a_known_id_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    start_node("a")
    assert "differs" not in caplog.text
    start_node("a", keys={**KEYS, "k2": b"x" * 32})
    assert "A server key differs" in caplog.text
