"""The limit on failed sign-ins, which the console's form and `/api/v1/token/` share."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
from django.db.models import F
from django.test import Client

from control.models import AdminUser, CacheEntry
from control.services.accounts import apps, tenants
from tests.support.console import KEY_RING, ORIGIN, PASSWORD

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

FORM, API = "/admin/login/", "/api/v1/token/"


@pytest.fixture(autouse=True)
def fast_hashes(settings: Any) -> None:
    settings.PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]


@pytest.fixture
def user(fast_hashes: None, admin: AdminUser) -> AdminUser:
    admin.set_password(PASSWORD)
    admin.save()
    return admin


def attempt(path: str, password: str, address: str = "192.0.2.1", **headers: str) -> Any:
    body = f"username=ada&password={password}"
    return Client().post(path, body, "application/x-www-form-urlencoded", REMOTE_ADDR=address, headers=headers)


@pytest.mark.usefixtures("user")
def test_failed_attempts_of_an_address_are_limited_on_both_ways() -> None:
    for _ in range(6):
        assert (attempt(FORM, PASSWORD).status_code, attempt(API, PASSWORD).status_code) == (302, 200)
    for number in range(5):
        forged = {"X-Forwarded-For": f"10.0.0.{number}"}
        assert (attempt(FORM, "guess").status_code, attempt(API, "guess", **forged).status_code) == (200, 400)
    for path in (FORM, API):
        refused = attempt(path, PASSWORD)
        assert refused.status_code == 429
        assert 1 <= int(refused["Retry-After"]) <= 61
        assert "too many failed attempts" in refused.text
    assert attempt(API, PASSWORD, "192.0.2.2").status_code == 200, "one address does not lock the user out"
    assert CacheEntry.objects.update(expires=F("expires") - timedelta(minutes=1)), "all workers share the table"
    assert attempt(FORM, PASSWORD).status_code == 302


@pytest.mark.usefixtures("user")
def test_failed_attempts_for_a_user_are_limited_over_all_addresses() -> None:
    assert {attempt(API, "guess", f"192.0.2.{number}").status_code for number in range(30)} == {400}
    assert attempt(FORM, PASSWORD, "198.51.100.1").status_code == 429


@pytest.mark.usefixtures("user")
def test_the_addresses_of_one_ipv6_network_count_as_one() -> None:
    statuses = [attempt(API, "guess", f"2001:db8::{number + 1}").status_code for number in range(11)]
    assert statuses == [400] * 10 + [429]


def test_the_spellings_of_a_name_share_one_limit() -> None:
    for number, name in enumerate(["ADA", " Ada ", "\uff41da"] * 10):
        Client().post(FORM, {"username": name, "password": "guess"}, REMOTE_ADDR=f"192.0.2.{number}")
    assert attempt(FORM, PASSWORD, "198.51.100.1").status_code == 429


def test_an_access_key_signs_in_within_the_limit_and_gets_no_token() -> None:
    issued = apps.create(tenants.create("acme", origin=ORIGIN), "web", key_ring=KEY_RING, origin=ORIGIN)
    browser, fields = Client(), {"username": issued.access_key, "password": issued.secret_key}
    assert browser.post(FORM, fields).status_code == 302
    assert "web@acme" in browser.get("/admin/second-factor/").text
    assert Client().post(API, fields, "application/json").status_code == 403
    for _ in range(9):
        assert "do not match" in Client().post(FORM, fields | {"password": "guess"}).text
    assert Client().post(FORM, fields).status_code == 429


@pytest.mark.usefixtures("user")
def test_the_sign_in_leads_only_to_pages_of_the_console() -> None:
    for wanted, reached in (("/admin/control/app/", "/admin/control/app/"), ("//other.invalid/", "/admin/")):
        assert Client().post(f"{FORM}?next={wanted}", {"username": "ada", "password": PASSWORD})["Location"] == reached


def test_a_session_cannot_guess_the_password_by_changing_it(user: AdminUser) -> None:
    browser, fields = Client(), {"new_password1": f"new {PASSWORD}", "new_password2": f"new {PASSWORD}"}
    browser.force_login(user)
    for _ in range(10):
        assert browser.post("/admin/password_change/", {**fields, "old_password": "guess"}).status_code == 200
    refused = browser.post("/admin/password_change/", {**fields, "old_password": PASSWORD}, follow=True)
    assert "too many failed attempts" in refused.text
    user.refresh_from_db()
    assert user.check_password(PASSWORD)
