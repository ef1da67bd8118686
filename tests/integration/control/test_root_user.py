"""Tests how ROOT_USER treats existing keys and console users."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from django.db import connections

from anvil_durability.storage_layout import StorageLayout
from anvil_site.configuration.option_sources import load_options
from anvil_site.node.start import provisioning
from control.models import AdminUser, App, AuditEntry, Credential, Role
from control.services.accounts import admin_users, credentials
from control.services.accounts.external_users import member_for_access_key
from control.services.origin import AuditOrigin
from control.services.root_user import set_root_user
from dataplane.crypto.keys import KeyRing
from dataplane.errors import InvalidArgument
from tests.support.node_process import read_credentials

pytestmark = pytest.mark.usefixtures("control_databases")

SERVER_KEY = {"ANVIL_SECRET_ENCRYPTION_KEY": "0123456789abcdef" * 4}
KEYS = KeyRing(*load_options(SERVER_KEY).secret_keys)
ORIGIN = AuditOrigin("node:n")
PASSWORD = "a long enough phrase"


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
