"""A request that is in progress must not undo or outlive a concurrent change to the account."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any

import pytest
from django.contrib import auth
from django.contrib.auth import hashers
from django.test import Client
from django_otp.oath import totp

from control.models import AdminUser, App, Role, Tenant
from control.services import user_access
from control.services.accounts import admin_users, apps, external_users, second_factors
from control.services.accounts.external_users import ExternalPerson
from dataplane.errors import AccessDenied, NoSuchResource
from tests.support import console
from tests.support.console import KEY_RING, ORIGIN, PASSWORD
from tests.support.interleaving import interleavings

CHOSEN, RESET = "chosen-by-the-user", "set-by-an-administrator"
CHANGES: dict[str, Callable[[AdminUser], AdminUser]] = {
    "deactivate": lambda user: admin_users.update(user, is_active=False, origin=ORIGIN),
    "demote": lambda user: admin_users.update(user, role=Role.READ_ONLY_VIEWER, origin=ORIGIN),
    "end access": lambda user: user_access.end_access(user, origin=ORIGIN),
    "end access and activate": lambda user: admin_users.update(
        user_access.end_access(user, origin=ORIGIN), is_active=True, origin=ORIGIN
    ),
    "reset": lambda user: admin_users.set_password(user, password=RESET, origin=ORIGIN),
}


@pytest.fixture
def user(db: None) -> Iterator[AdminUser]:
    with console.installed_deployment():
        console.super_admin()
        yield admin_users.create("sue", password=PASSWORD, role=Role.SUPER_ADMIN, origin=ORIGIN)


def after_verify(monkeypatch: pytest.MonkeyPatch, verifier: Any, change: str, user: AdminUser) -> list[AdminUser]:
    """Apply a change after the next check of a password or code. The returned list receives the changed user."""
    verify, changed = verifier.verify, []

    def verify_and_change(*args: Any, **kwargs: Any) -> Any:
        result = verify(*args, **kwargs)
        if not changed:
            changed.append(CHANGES[change](user))
        return result

    monkeypatch.setattr(verifier, "verify", verify_and_change)
    return changed


def enrol(user: AdminUser) -> list[str]:
    secret = bytes(second_factors.SECRET_BYTES)
    code = f"{totp(secret):06}"
    return second_factors.enable(user, secret=secret, code=code, password=PASSWORD, key_ring=KEY_RING, origin=ORIGIN)


@pytest.mark.parametrize("change", CHANGES)
def test_a_password_change_keeps_a_concurrent_change(
    user: AdminUser, client: Client, monkeypatch: pytest.MonkeyPatch, change: str
) -> None:
    client.force_login(user)
    changed = after_verify(monkeypatch, hashers.get_hasher(), change, user)
    form = {"old_password": PASSWORD, "new_password1": CHOSEN, "new_password2": CHOSEN}
    response = client.post("/admin/password_change/", form)
    user.refresh_from_db()
    [expected] = changed
    assert (user.role, user.is_active, user.generation) == (expected.role, expected.is_active, expected.generation)
    if change == "demote":
        assert user.check_password(CHOSEN)
        assert auth.get_user(client) == user
    else:
        assert user.password == expected.password
        assert "changed in the meantime" in response.text
        assert auth.get_user(client).is_anonymous


@pytest.mark.parametrize("has_second_factor", [False, True])
def test_a_hash_upgrade_keeps_a_concurrent_reset(
    user: AdminUser, client: Client, monkeypatch: pytest.MonkeyPatch, has_second_factor: bool
) -> None:
    if has_second_factor:
        enrol(user)
    monkeypatch.setattr(hashers.get_hasher(), "iterations", 2)
    after_verify(monkeypatch, hashers.get_hasher(), "reset", user)
    client.post("/admin/login/", {"username": user.username, "password": PASSWORD})
    user.refresh_from_db()
    assert user.check_password(RESET)
    assert auth.get_user(client).is_anonymous


@pytest.mark.parametrize("change", ["reset", "end access and activate"])
def test_turning_off_the_second_factor_does_not_restore_a_revoked_session(
    user: AdminUser, client: Client, monkeypatch: pytest.MonkeyPatch, change: str
) -> None:
    codes = enrol(user)
    client.force_login(user)
    after_verify(monkeypatch, second_factors, change, user)
    client.post("/admin/second-factor/", {"action": "disable", "password": PASSWORD, "code": codes[0]})
    assert auth.get_user(client).is_anonymous
    user.refresh_from_db()
    assert user.has_second_factor


@pytest.mark.parametrize("change", ["deactivate", "end access", "end access and activate"])
def test_no_token_is_created_after_access_has_ended(
    user: AdminUser, client: Client, monkeypatch: pytest.MonkeyPatch, change: str
) -> None:
    after_verify(monkeypatch, hashers.get_hasher(), change, user)
    response = client.post("/api/v1/token/", {"username": user.username, "password": PASSWORD}, "application/json")
    assert response.status_code == 403
    assert not user.rest_tokens.exists()


class Member:
    """A member who signs in through a provider. Each run of a race uses a new account."""

    def __init__(self, tenant: Tenant) -> None:
        self.tenant, self.numbers = tenant, itertools.count()

    def create(self) -> None:
        name = f"person-{next(self.numbers)}"
        self.person = ExternalPerson("ldap", name, name, "", ())
        self.app = self.sign_in().app

    def sign_in(self) -> AdminUser:
        return external_users.sync_account(self.person, role=Role.MEMBER, tenant=self.tenant, origin=ORIGIN)

    def suspend(self) -> None:
        with suppress(NoSuchResource):  # Deleting the app deletes the account.
            external_users.end_access(self.person, origin=ORIGIN)


def test_an_app_that_is_disabled_during_a_suspension_stays_disabled(tenant: Tenant) -> None:
    member = Member(tenant)
    for _ in interleavings(
        lambda: apps.set_enabled(member.app, enabled=False, origin=ORIGIN), member.suspend, prepare=member.create
    ):
        with pytest.raises(AccessDenied):
            member.sign_in()
        assert not App.objects.get(pk=member.app.pk).enabled


def test_deleting_an_app_does_not_deadlock_with_a_suspension(tenant: Tenant) -> None:
    member = Member(tenant)
    runs = interleavings(lambda: apps.delete(member.app, origin=ORIGIN), member.suspend, prepare=member.create)
    for _ in itertools.islice(runs, 4):  # The first queries take the locks.
        assert not App.objects.filter(pk=member.app.pk).exists()
