"""Decisions of administrators hold after an upgrade from a release that kept them only in the audit trail."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator

import pytest

from control import deployment
from control.deployment import Deployment, RegionalServices
from control.models import AdminUser, App, AppliedDeactivation, AuditEntry, Credential, Role, Tenant
from control.services import user_access
from control.services.accounts import admin_users, apps, credentials, external_identities, external_users, tenants
from control.services.accounts.root_key import root_key_of
from control.services.origin import AuditOrigin
from control.services.root_access import adopt_setting, lock_root, unlock_root
from control.services.root_user import set_root_user
from dataplane.crypto.keys import KeyRing
from dataplane.errors import AccessDenied
from tests.upgrade import old_history

NODE, ANN = AuditOrigin("node:n"), AuditOrigin("user:ann")


@pytest.fixture(params=[old_history.upgrade_from_audit_trail, old_history.write_again_as_old_node])
def upgrade(
    request: pytest.FixtureRequest, control_databases: object, key_ring: KeyRing, regional: RegionalServices
) -> Iterator[Callable[[], None]]:
    def run() -> None:
        request.param()
        AuditEntry.objects.all().delete()

    deployment.install(Deployment(key_ring, regional))
    yield run
    deployment.install(None)


def test_the_root_user_its_lock_and_its_revoked_keys(upgrade: Callable[[], None], key_ring: KeyRing) -> None:
    adopt_setting(NODE, is_requested=True)
    set_root_user("boss", "first-password", key_ring=key_ring, origin=NODE)
    ann = admin_users.create("ann", password="the password of ann", role=Role.SUPER_ADMIN, origin=NODE)
    for name, origin in (("service", NODE), ("stolen", NODE), ("known", ANN)):
        credentials.issue(App.objects.get(), key_ring=key_ring, origin=origin, access_key=name, service_account={})
    lock_root(NODE)
    credentials.set_enabled(Credential.objects.get(access_key="stolen"), enabled=False, origin=ANN)
    upgrade()
    assert adopt_setting(NODE, is_requested=False)
    assert [str(key) for key in user_access.created_keys(ann)] == ["known"]
    unlock_root(NODE)
    boss = AdminUser.objects.get(username="boss", is_active=True)
    assert str(root_key_of(boss)) == "boss"
    assert {str(key) for key in Credential.objects.filter(enabled=True)} == {"boss", "service", "known"}


def test_only_what_a_file_has_disabled_is_left_to_files(upgrade: Callable[[], None], tenant: Tenant) -> None:
    for name, pruned in (("file", False), ("pruning", True), ("taken-over", False)):
        app = apps.set_enabled(apps.insert(tenant, name, origin=ANN), enabled=False, origin=ANN)
        AppliedDeactivation.objects.create(audit_entry_id=AuditEntry.objects.latest("pk").pk, pruned=pruned)
    for enabled in (True, False):
        apps.set_enabled(app, enabled=enabled, origin=ANN)
    upgrade()
    causes = dict(App.objects.values_list("name", "disabled_by"))
    assert causes == {"file": "file", "pruning": "pruning", "taken-over": ""}


def test_a_suspension_and_a_deleted_tenant(upgrade: Callable[[], None], tenant: Tenant) -> None:
    person, issued_at = external_users.ExternalPerson("https://id.test", "1", "bob", "", ()), int(time.time())
    external_users.sync_account(person, role=Role.MEMBER, tenant=tenant, origin=NODE)
    known = external_users.latest_suspension()
    external_users.end_access(person, origin=NODE)
    tenants.delete(tenants.create("gone", origin=ANN), origin=ANN)
    upgrade()
    assert not tenants.has_always_been_alone(tenant.name)
    with pytest.raises(AccessDenied, match="before bob was suspended"):
        external_identities.session_stamp(person.issuer, person.subject, token_issued_at=issued_at)
    with pytest.raises(AccessDenied, match="in the meantime"):
        external_users.sync_account(person, role=Role.MEMBER, tenant=tenant, origin=NODE, known_suspension=known)
    known = external_users.latest_suspension()
    external_users.sync_account(person, role=Role.MEMBER, tenant=tenant, origin=NODE, known_suspension=known)


def test_a_repeated_migration_keeps_later_decisions(tenant: Tenant) -> None:
    app = apps.set_enabled(apps.insert(tenant, "web", origin=NODE), enabled=False, origin=NODE)
    old_history.upgrade_from_audit_trail()
    assert App.objects.get().disabled_by == "file"
    for enabled in (True, False):
        apps.set_enabled(app, enabled=enabled, origin=ANN)
    old_history.migrate()
    assert App.objects.get().disabled_by == ""
