"""Tests how ROOT_USER and the other options that a start applies treat the existing state."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from django.db import connections
from django.template.loader import render_to_string

from anvil_durability.storage_layout import StorageLayout
from anvil_site.configuration.minio_variables import SERVER_MODE_VARIABLE
from anvil_site.configuration.option_sources import load_options
from anvil_site.node.start import provisioning
from anvil_site.node.start.import_marker import ImportMarker, write_marker
from anvil_site.node.start.minio_directories import import_problem
from control import deployment
from control.deployment import Deployment, RegionalServices
from control.models import AdminUser, App, AuditEntry, Bucket, Credential, Region, Role, Tenant
from control.services import import_records, user_access
from control.services.accounts import admin_users, apps, credentials
from control.services.accounts.external_users import member_for_access_key
from control.services.buckets import buckets
from control.services.origin import AuditOrigin
from control.services.root_user import set_root_user
from dataplane.crypto.keys import KeyRing
from dataplane.errors import InvalidArgument
from tests.support.node_process import read_credentials
from tests.upgrade.old_history import upgrade_from_audit_trail

pytestmark = pytest.mark.usefixtures("control_databases")

SERVER_KEY = {"ANVIL_SECRET_ENCRYPTION_KEY": "0123456789abcdef" * 4}
KEYS = KeyRing(*load_options(SERVER_KEY).secret_keys)
ORIGIN = AuditOrigin("node:n")
PASSWORD = "a long enough phrase"


@pytest.fixture(autouse=True)
def installed(regional: RegionalServices) -> Iterator[None]:
    deployment.install(Deployment(KEYS, regional))
    yield
    deployment.install(None)


def start_with(directory: Path, **variables: str) -> None:
    root = {"ROOT_USER": "first", "ROOT_PASSWORD": PASSWORD, "STORAGE_PATH": str(directory)}
    provisioning.apply_options(load_options(SERVER_KEY | root | variables), StorageLayout(directory), ORIGIN)


def working_keys(secret: str = PASSWORD) -> set[str]:
    return {key.access_key for key in Credential.objects.filter(enabled=True) if stored_keys()[str(key)] == secret}


def start(name: str, password: str = PASSWORD) -> None:
    try:
        set_root_user(name, password, key_ring=KEYS, origin=ORIGIN)
    finally:
        connections.close_all()


def stored_keys() -> dict[str, str]:
    return {row.access_key: credentials.decrypt_secret(row, key_ring=KEYS) for row in Credential.objects.all()}


def test_concurrent_and_repeated_starts_create_one_root_user() -> None:
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(start, ["first"] * 4))
    credentials.set_enabled(Credential.objects.get(), enabled=False, origin=ORIGIN)
    before = AuditEntry.objects.count(), AdminUser.objects.get().get_session_auth_hash()
    start("first")
    assert (AuditEntry.objects.count(), AdminUser.objects.get().get_session_auth_hash()) == before
    assert not Credential.objects.get().enabled


def test_a_change_retires_only_the_previous_root_user() -> None:
    start("first")
    other = credentials.issue(App.objects.get(), key_ring=KEYS, origin=ORIGIN)
    for name in ("first", "second"):
        session = AdminUser.objects.get().get_session_auth_hash()
        start(name, "password")
        assert stored_keys() == {name: "password", other.access_key: other.secret_key}
        user = AdminUser.objects.get()
        assert (user.username, user.check_password("password")) == (name, True)
        assert user.get_session_auth_hash() != session


def test_names_of_others_are_refused_without_any_change(app: App) -> None:
    start("first")
    admin_users.create("ann", password="the password of ann", role=Role.SUPER_ADMIN, origin=ORIGIN)
    admin_users.create("viewer", password=PASSWORD, role=Role.READ_ONLY_VIEWER, origin=ORIGIN)
    before = list(Credential.objects.values()), list(AdminUser.objects.values())
    for name in (app.credentials.get().access_key, "ann", "viewer"):
        with pytest.raises(InvalidArgument, match="Choose another name"):
            start(name)
    assert (list(Credential.objects.values()), list(AdminUser.objects.values())) == before
    start("ann", "the password of ann")
    assert {user.username for user in AdminUser.objects.all()} == {"ann", "viewer"}


def test_a_reused_name_is_not_retired(app: App) -> None:
    start("first")
    Credential.objects.filter(access_key="first").delete()
    AdminUser.objects.all().delete()
    credentials.issue(app, key_ring=KEYS, origin=ORIGIN, access_key="first")
    admin_users.create("first", password=PASSWORD, role=Role.READ_ONLY_VIEWER, origin=ORIGIN)
    start("second")
    assert Credential.objects.get(access_key="first").app == app
    assert AdminUser.objects.get(username="first").role == Role.READ_ONLY_VIEWER


def test_a_key_named_like_an_account_does_not_turn_a_wrong_password_into_a_sign_in(app: App) -> None:
    """Only failed sign-ins count toward the limit on attempts."""
    start("first")
    admin_users.create("ann", password="the password of ann", role=Role.SUPER_ADMIN, origin=ORIGIN)
    credentials.issue(app, key_ring=KEYS, origin=ORIGIN, access_key="ann", secret_key=PASSWORD, service_account={})
    assert member_for_access_key("ann", PASSWORD, key_ring=KEYS, origin=ORIGIN) is None
    root = member_for_access_key("first", PASSWORD, key_ring=KEYS, origin=ORIGIN)
    assert root == AdminUser.objects.get(username="first")


def test_the_generated_admin_is_adopted_and_the_generated_key_is_kept(tmp_path: Path) -> None:
    layout, endpoints = StorageLayout(tmp_path), provisioning.NodeEndpoints("http://a.test", "http://b.test", "eu")
    provisioning.provision(layout, endpoints=endpoints, key_ring=KEYS, origin=ORIGIN)
    generated = stored_keys()
    options = load_options(SERVER_KEY | {"ROOT_USER": "admin", "ROOT_PASSWORD": "password"})
    for _ in range(2):
        provisioning.apply_options(options, layout, ORIGIN)
    values = read_credentials(layout.credentials)
    assert {values["INITIAL_AWS_ACCESS_KEY_ID"]: values["INITIAL_AWS_SECRET_ACCESS_KEY"]} == generated
    assert stored_keys() == generated | {"admin": "password"}
    assert AdminUser.objects.get().check_password(values["ANVIL_ADMIN_PASSWORD"])
    layout.credentials.unlink()
    provisioning.apply_options(options, layout, ORIGIN)
    assert not layout.credentials.exists()


@pytest.mark.parametrize("has_fingerprint", [True, False])
@pytest.mark.parametrize("revocation", ["delete", "reset", "delete app"])
def test_only_a_new_password_restores_a_revoked_key(
    revocation: str, has_fingerprint: bool, origin: AuditOrigin, caplog: pytest.LogCaptureFixture
) -> None:
    start("first")
    key = Credential.objects.get()
    if revocation == "delete":
        credentials.delete(key, origin=origin)
    elif revocation == "reset":
        credentials.reset_secret(key, key_ring=KEYS, origin=origin)
    else:
        apps.delete(key.app, origin=origin)
    if not has_fingerprint:  # Version 0.3.0 leaves only the audit entry.
        upgrade_from_audit_trail(has_fingerprints=False)
    for name in ("first", "renamed"):
        start(name)
        assert not working_keys()
    assert "set a new ROOT_PASSWORD" in caplog.text
    for password in ("the new password", PASSWORD):
        start("first", password)
        assert stored_keys() == {"first": "the new password"}
    assert AdminUser.objects.get().check_password("the new password")


@pytest.mark.parametrize("new_name", ["first", "second"])
def test_a_replaced_password_works_again_after_a_rollback(new_name: str, caplog: pytest.LogCaptureFixture) -> None:
    for name, password in [("first", PASSWORD), (new_name, "the new password")] * 2:
        start(name, password)
        assert working_keys(password) == {name}
        assert AdminUser.objects.get().check_password(password)
    assert "revoked" not in caplog.text


@pytest.mark.parametrize("revocation", ["disable", "console password"])
def test_a_rollback_does_not_restore_a_password_that_was_revoked_first(revocation: str, origin: AuditOrigin) -> None:
    start("first")
    if revocation == "disable":
        credentials.set_enabled(Credential.objects.get(), enabled=False, origin=origin)
    else:  # The page for one's own password leaves no audit entry.
        (user := AdminUser.objects.get()).set_password("chosen in the console")
        user.save()
    start("first", "the new password")
    credentials.set_enabled(Credential.objects.get(), enabled=True, origin=origin)
    start("first")
    assert working_keys("the new password") == {"first"}
    assert AdminUser.objects.get().check_password("the new password")


def test_a_rename_keeps_a_password_unless_its_key_is_disabled(origin: AuditOrigin) -> None:
    for name in ("first", "second", "first"):
        start(name)
        assert working_keys() == {name}
    credentials.set_enabled(Credential.objects.get(), enabled=False, origin=origin)
    start("third")
    assert not working_keys()


def test_only_a_new_password_overrides_changes_to_the_console_account(origin: AuditOrigin) -> None:
    start("first")
    admin_users.set_password(AdminUser.objects.get(), password="chosen in the console", origin=origin)
    start("first")
    assert AdminUser.objects.get().check_password("chosen in the console")
    credentials.reset_secret(Credential.objects.get(), key_ring=KEYS, origin=origin, secret_key="the new password")
    start("first", "the new password")
    user = AdminUser.objects.get()
    assert user.check_password("the new password")
    admin_users.create("ann", password="the password of ann", role=Role.SUPER_ADMIN, origin=origin)
    admin_users.delete(user, origin=origin)
    start("first", "the new password")
    assert AdminUser.objects.get().username == "ann"


def test_root_access_locks_and_unlocks_only_what_was_enabled(
    tmp_path: Path, origin: AuditOrigin, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(SERVER_MODE_VARIABLE, "1")
    start_with(tmp_path)
    for name in ("service", "stolen"):
        credentials.issue(
            App.objects.get(), key_ring=KEYS, origin=origin, access_key=name, secret_key=PASSWORD, service_account={}
        )
    credentials.set_enabled(Credential.objects.get(access_key="stolen"), enabled=False, origin=origin)
    for value, keys in (("off", set()), ("", set()), ("on", {"first", "service"})):
        monkeypatch.setenv("MINIO_API_ROOT_ACCESS", value)
        start_with(tmp_path)
        assert (working_keys(), AdminUser.objects.get().is_active) == (keys, bool(keys))


def test_a_key_that_is_disabled_during_the_lock_stays_disabled(
    tmp_path: Path, origin: AuditOrigin, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(SERVER_MODE_VARIABLE, "1")
    start_with(tmp_path)
    issued = credentials.issue(
        App.objects.get(), key_ring=KEYS, origin=origin, secret_key=PASSWORD, access_key="stolen", service_account={}
    )
    monkeypatch.setenv("MINIO_API_ROOT_ACCESS", "off")
    start_with(tmp_path)
    credentials.set_enabled(issued.credential, enabled=False, origin=origin)
    for value in ("off", "on"):
        monkeypatch.setenv("MINIO_API_ROOT_ACCESS", value)
        start_with(tmp_path)
    assert working_keys() == {"first"}


def test_unlocking_restores_an_edited_key_but_not_that_of_a_person_who_has_left(
    tmp_path: Path, origin: AuditOrigin, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(SERVER_MODE_VARIABLE, "1")
    start_with(tmp_path)
    person, _ = (AdminUser.objects.create(username=name, role=Role.SUPER_ADMIN) for name in ("leaves", "stays"))
    for name, creator in (("edited", origin), ("known", AuditOrigin("user:leaves"))):
        credentials.issue(
            App.objects.get(), key_ring=KEYS, origin=creator, secret_key=PASSWORD, access_key=name, service_account={}
        )
    monkeypatch.setenv("MINIO_API_ROOT_ACCESS", "off")
    start_with(tmp_path)
    credentials.update_service_account(Credential.objects.get(access_key="edited"), {"name": "new"}, origin=origin)
    user_access.end_access(person, origin=origin, disable_created_keys=True)
    monkeypatch.setenv("MINIO_API_ROOT_ACCESS", "on")
    start_with(tmp_path)
    assert working_keys() == {"first", "edited"}


def test_a_new_deployment_is_locked_at_once_and_can_be_unlocked_after_a_rename(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(SERVER_MODE_VARIABLE, "1")
    monkeypatch.setenv("MINIO_API_ROOT_ACCESS", "off")
    for name, password in (("first", PASSWORD), ("second", "the new password")):
        start_with(tmp_path, ROOT_USER=name, ROOT_PASSWORD=password)
        assert not working_keys(password)
    monkeypatch.setenv("MINIO_API_ROOT_ACCESS", "on")
    start_with(tmp_path, ROOT_USER="second")
    assert (working_keys(), AdminUser.objects.get().is_active) == ({"second"}, True)


def test_a_leftover_root_access_setting_only_warns_after_an_upgrade(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    start("first")
    monkeypatch.setenv(SERVER_MODE_VARIABLE, "1")
    for value, works, warns in (("off", True, True), ("off", True, True), ("on", True, False), ("off", False, False)):
        monkeypatch.setenv("MINIO_API_ROOT_ACCESS", value)
        start_with(tmp_path)
        assert (bool(working_keys()), "is not applied" in capsys.readouterr().err) == (works, warns)


def test_default_buckets_neither_stop_a_start_nor_become_public_again(
    tmp_path: Path, tenant: Tenant, region: Region, regional: RegionalServices, origin: AuditOrigin
) -> None:
    start_with(tmp_path, DEFAULT_BUCKETS="site:download")
    buckets.delete(Bucket.objects.get(), origin=origin, regional=regional)
    buckets.create(
        "taken", tenant_id=tenant.pk, region=region.name, object_lock=False, origin=origin, regional=regional
    )
    start_with(tmp_path, DEFAULT_BUCKETS="taken:public,site:download,new:download")
    policies = {each.name: each.documents.filter(kind="policy").exists() for each in Bucket.objects.all()}
    assert policies == {"taken": False, "site": False, "new": True}


def test_a_partial_import_is_reported_until_it_is_accepted_from_any_machine(
    tmp_path: Path, origin: AuditOrigin, capsys: pytest.CaptureFixture[str]
) -> None:
    start("first")
    tenant, source = Tenant.objects.get(), "minio-volume:<x>"
    (tmp_path / ".minio.sys").mkdir()
    (store := tmp_path / ".anvil").mkdir()
    record = import_records.set_state(tenant, source, is_finished=True, gaps=1, digest="a")
    write_marker([store], ImportMarker([], source, "created", import_records.problem(record)))
    start_with(store)
    assert "is incomplete" in capsys.readouterr().err
    page = render_to_string("control/admin/notices.html", {"notices": import_records.notices()})
    assert "<code>anvil import minio</code>" in page and "`" not in page and "<x>" not in page
    assert import_problem([store], import_records.problem_of_volume)
    import_records.accept(tenant, source, origin=origin)
    assert import_problem([store], import_records.problem_of_volume) is None
    start_with(store)
    assert "is incomplete" not in capsys.readouterr().err
    assert import_problem([store]) is None
