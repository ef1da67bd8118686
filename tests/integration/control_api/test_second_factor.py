"""The second factor of local accounts, through the console, the token endpoint and the commands."""

from __future__ import annotations

import base64
import io
import json
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from django.contrib.auth import hashers
from django.core.cache import cache
from django.core.management import CommandError, call_command
from django.db import IntegrityError, connection, connections, transaction
from django.test import Client
from django.utils import timezone
from rest_framework.test import APIClient

from anvil_durability.backup.rows import tables
from anvil_durability.backup.rows.replace_rows import replace_rows
from control import deployment
from control.models import AdminUser, AuditEntry, Role
from control.services.accounts import admin_users, apps, tenants
from dataplane.crypto.keys import KeyRing
from tests.support.console import KEY_RING, ORIGIN, PASSWORD
from tests.support.programs.oathtool import totp_code

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

FORM, CODE, SETUP, USERS = "/admin/login/", "/admin/login/code/", "/admin/second-factor/", "/api/v1/users/"


class Person:
    """A user with a browser, an authenticator app and a clock that the server shares."""

    def __init__(self, name: str) -> None:
        self.name, self.password, self.now = name, PASSWORD, datetime.now(UTC)
        self.key = ""
        self.recovery: list[str] = []
        self.browser = Client()

    def after_password(self) -> Client:
        browser = Client()
        assert browser.post(FORM, {"username": self.name, "password": self.password}).status_code == 302
        return browser

    def scan(self) -> None:
        self.browser = self.after_password()
        self.key = text_of("setup-key", self.browser.get(SETUP))

    def enrol(self) -> None:
        self.scan()
        self.recovery = text_of("recovery-codes", self.confirm("enable", self.code())).split()

    def confirm(self, action: str, code: str, password: str = PASSWORD) -> Any:
        return self.browser.post(SETUP, {"action": action, "password": password, "code": code})

    def code(self, offset_seconds: int = 0) -> str:
        return totp_code(self.key, self.now.timestamp() + offset_seconds)

    def next_code(self) -> str:
        self.now += timedelta(seconds=30)
        return self.code()

    def token(self, otp: str = "") -> Any:
        return APIClient().post("/api/v1/token/", {"username": self.name, "password": self.password, "otp": otp})

    def can_sign_in(self, code: str) -> bool:
        browser = self.after_password()
        browser.post(CODE, {"code": code})
        return is_signed_in(browser)


def text_of(element_id: str, response: Any) -> str:
    [text] = re.findall(rf'id="{element_id}"[^>]*>([^<]*)', response.text)
    return str(text)


def is_signed_in(browser: Client) -> bool:
    return browser.get(SETUP).status_code == 200


def opens_api(authorization: str) -> bool:
    return Client().get(USERS, headers={"Authorization": authorization}).status_code == 200


def run(*arguments: str) -> Any:
    output = io.StringIO()
    call_command(*arguments, "--format", "json", stdout=output)
    return json.loads(output.getvalue())


@pytest.fixture
def person(viewer: AdminUser, monkeypatch: pytest.MonkeyPatch) -> Person:
    made = Person(viewer.username)
    monkeypatch.setattr(timezone, "now", lambda: made.now)
    return made


@pytest.fixture
def enrolled(person: Person) -> Person:
    person.enrol()
    return person


def test_the_password_alone_grants_no_access(enrolled: Person) -> None:
    browser = enrolled.after_password()
    for path in ("/admin/", "/admin/password_change/", "/admin/control/adminuser/", SETUP):
        assert browser.get(path)["Location"].startswith(FORM)
    assert browser.get(USERS).status_code == 401
    assert "has a second factor" in enrolled.token().json()["fields"]["otp"][0]
    assert not opens_api("Basic " + base64.b64encode(f"vic:{PASSWORD}".encode()).decode())
    assert browser.post(f"{CODE}?next={USERS}", {"code": enrolled.next_code()})["Location"] == USERS
    assert browser.get(USERS).status_code == 200
    assert opens_api("Token " + enrolled.token(enrolled.next_code()).json()["token"])


def test_a_code_needs_a_recent_and_current_password(enrolled: Person) -> None:
    def is_refused(browser: Client) -> bool:
        page = browser.post(CODE, {"code": enrolled.next_code()}, follow=True)
        return "Enter your password again" in page.text and not is_signed_in(browser)

    assert is_refused(Client())
    browser = enrolled.after_password()
    enrolled.now += timedelta(minutes=5)
    assert is_refused(browser)
    browser = enrolled.after_password()
    run("users_reset_password", "--username", "vic")
    assert is_refused(browser)
    assert enrolled.token(enrolled.next_code()).status_code == 400


def test_enrolment_permanently_revokes_other_sessions_and_the_token(person: Person) -> None:
    other, idle, token = person.after_password(), person.after_password(), "Token " + person.token().json()["token"]
    assert (is_signed_in(other), opens_api(token)) == (True, True)
    person.enrol()
    assert (is_signed_in(person.browser), is_signed_in(other), opens_api(token)) == (True, False, False)
    run("users_reset_otp", "--username", "vic")
    assert not is_signed_in(idle)


def test_enrolment_needs_the_password_and_a_matching_code(person: Person) -> None:
    person.scan()
    assert "password is wrong" in person.confirm("enable", person.code(), "guess").text
    page = person.confirm("enable", person.code(600))
    assert "does not match" in page.text
    assert text_of("setup-key", page) == person.key
    assert "no-store" in page["Cache-Control"]
    assert person.token().status_code == 200
    codes = text_of("recovery-codes", person.confirm("enable", person.code())).split()
    assert person.confirm("enable", person.code()).status_code == 302, "a reload changes nothing"
    assert person.can_sign_in(codes[0])


def test_a_code_works_once_and_only_near_its_time(enrolled: Person) -> None:
    assert not enrolled.can_sign_in(enrolled.code()), "the enrolment used it"
    enrolled.now += timedelta(minutes=10)
    stale = AdminUser.objects.get()
    assert [enrolled.can_sign_in(enrolled.code(offset)) for offset in (-60, 60, -30)] == [False, False, True]
    code = enrolled.code(30)
    assert enrolled.can_sign_in(f" {code[:3]} {code[3:]}")
    stale.save()
    assert not enrolled.can_sign_in(code)
    assert [enrolled.token(each).status_code for each in (code, enrolled.code(), "²³", "\0")] == [400] * 4


@pytest.mark.django_db(databases=["default", "regional"], transaction=True)
def test_one_of_several_parallel_uses_of_a_code_succeeds(enrolled: Person) -> None:
    start = threading.Barrier(4)

    def use(code: str) -> int:
        try:
            start.wait(60)
            return int(enrolled.token(code).status_code)
        finally:
            connections.close_all()

    with ThreadPoolExecutor(4) as threads:
        for code in (enrolled.next_code(), enrolled.code(30), *enrolled.recovery[:2]):
            assert sorted(threads.map(use, [code] * 4)) == [200, 400, 400, 400]
            cache.clear()


def test_wrong_codes_cause_a_growing_delay_that_spares_recovery_codes(enrolled: Person) -> None:
    assert {enrolled.token(enrolled.code(900)).status_code for _ in range(5)} == {400}
    for seconds in (30, 60, 120):
        cache.clear()
        refused = enrolled.after_password().post(CODE, {"code": enrolled.code(30)})
        assert (refused.status_code, refused["Retry-After"]) == (429, str(seconds))
        assert enrolled.token(enrolled.code(30)).status_code == 429
        enrolled.now += timedelta(seconds=seconds)
        assert not enrolled.can_sign_in(enrolled.code(900))
    assert enrolled.can_sign_in(enrolled.recovery[0])
    assert enrolled.can_sign_in(enrolled.code())


def test_codes_and_confirmations_count_towards_the_limit_on_attempts(enrolled: Person) -> None:
    browser = enrolled.after_password()
    for _ in range(5):
        assert browser.post(CODE, {"code": "aaaa-bbbb"}).status_code == 200
        assert enrolled.confirm("disable", "aaaa-bbbb", "guess").status_code == 200
    assert browser.post(CODE, {"code": enrolled.recovery[0]}).status_code == 429


def test_recovery_codes_work_once_and_can_be_replaced(enrolled: Person) -> None:
    first, second, third, *_ = enrolled.recovery
    page = enrolled.after_password().post(f"{CODE}?next={SETUP}", {"code": first.upper()}, follow=True)
    assert "have 9 left" in page.text
    assert not enrolled.can_sign_in(first)
    assert "already been used" in enrolled.confirm("renew", first).text
    renewed = text_of("recovery-codes", enrolled.confirm("renew", second)).split()
    assert (enrolled.can_sign_in(third), enrolled.can_sign_in(renewed[0])) == (False, True)
    assert AuditEntry.objects.filter(action="user.use_recovery_code", actor="user:vic").count() == 3


def test_disabling_the_second_factor_needs_both_factors(enrolled: Person) -> None:
    enrolled.confirm("disable", enrolled.code(900))
    enrolled.confirm("disable", enrolled.next_code(), "guess")
    assert enrolled.token().status_code == 400
    enrolled.confirm("disable", enrolled.code())
    assert enrolled.token().status_code == 200
    assert text_of("setup-key", enrolled.browser.get(SETUP)) != enrolled.key


@pytest.mark.parametrize("interface", ["command", "rest", "console"])
def test_an_administrator_can_reset_the_second_factor(
    enrolled: Person, admin: AdminUser, client: APIClient, interface: str
) -> None:
    token = "Token " + enrolled.token(enrolled.next_code()).json()["token"]
    assert enrolled.browser.post(f"{USERS}vic/reset-otp/").status_code == 403
    assert client.get(f"{USERS}vic/").json()["second_factor"] is True
    for _ in range(2):
        if interface == "command":
            assert run("users_reset_otp", "--username", "vic")["second_factor"] is False
        elif interface == "rest":
            assert client.post(f"{USERS}vic/reset-otp/").status_code == 204
        else:
            page = f"/admin/control/adminuser/{AdminUser.objects.get(username='vic').pk}/change/"
            fields = {"role": "ReadOnlyViewer", "is_active": "on", "reset_otp": "on"}
            assert Person(admin.username).after_password().post(page, fields).status_code == 302
    assert (is_signed_in(enrolled.browser), opens_api(token)) == (False, False)
    assert is_signed_in(enrolled.after_password())
    assert AuditEntry.objects.filter(action="user.reset_otp").count() == 1


def test_a_new_password_keeps_the_second_factor(enrolled: Person, monkeypatch: pytest.MonkeyPatch) -> None:
    new = "another-long-phrase"
    fields = {"old_password": PASSWORD, "new_password1": new, "new_password2": new}
    assert enrolled.browser.post("/admin/password_change/", fields).status_code == 302
    with pytest.raises(CommandError, match="too short"):
        run("users_reset_password", "--username", "vic", "--password", "short")
    assert is_signed_in(enrolled.browser)
    enrolled.password = run("users_reset_password", "--username", "vic")["password"]
    assert not is_signed_in(enrolled.browser)
    monkeypatch.setattr(hashers.get_hasher(), "iterations", 2)  # Django upgrades the hash at the next sign-in.
    assert enrolled.can_sign_in(enrolled.next_code())
    assert "$2$" in AdminUser.objects.get().password
    assert not is_signed_in(enrolled.after_password())


@pytest.mark.usefixtures("enrolled")
def test_earlier_versions_can_neither_accept_nor_replace_the_password() -> None:
    """Earlier versions apply Django's functions to the column as it is."""
    assert not hashers.check_password(PASSWORD, AdminUser.objects.get().password)
    with pytest.raises(IntegrityError), transaction.atomic():
        AdminUser.objects.update(password=hashers.make_password(PASSWORD))


def test_the_otp_secret_is_re_encrypted_with_a_new_server_key(
    enrolled: Person, installed: deployment.Deployment
) -> None:
    def use_keys(**previous: bytes) -> None:
        deployment.install(replace(installed, server_keys=KeyRing("new", {"new": b"n" * 32, **previous})))

    use_keys()
    refused = enrolled.token(enrolled.next_code())
    assert refused.status_code == 503
    assert "server key 'test' is missing" in refused.json()["detail"]
    assert enrolled.can_sign_in(enrolled.recovery[0])
    use_keys(test=bytes(range(32)))
    assert enrolled.can_sign_in(enrolled.next_code())
    use_keys()
    assert enrolled.can_sign_in(enrolled.next_code())


def test_backups_encrypt_the_otp_secret_and_older_backups_restore_without_it(person: Person) -> None:
    database, table = connection.connection, AdminUser._meta.db_table
    columns = tables.columns_of(database, table)
    older_columns = [name for name in columns if not name.startswith("otp_")]
    older = list(tables.dump_table(database, table, older_columns))
    person.enrol()
    [row] = tables.dump_table(database, table, columns)
    key = person.key.replace(" ", "")
    for secret in (key, base64.b32decode(key).hex(), person.recovery[0], person.recovery[0].replace("-", "")):
        assert secret not in row.decode()
    replace_rows(database, [(table, older_columns, iter(older))])
    assert is_signed_in(person.after_password())
    replace_rows(database, [(table, columns, iter([row]))])
    assert not is_signed_in(person.after_password())
    assert person.can_sign_in(person.next_code())


def test_members_can_enrol_but_access_keys_cannot(person: Person) -> None:
    tenant = tenants.create("acme", origin=ORIGIN)
    person.name = admin_users.create("bea", password=PASSWORD, role=Role.MEMBER, tenant=tenant, origin=ORIGIN).username
    person.scan()
    page = person.confirm("enable", person.code()).text
    assert ("<h1" in page, "Temporary credentials" in page, "Webhooks" in page) == (True, True, False)
    assert not is_signed_in(person.after_password())
    assert person.can_sign_in(person.next_code())
    issued = apps.create(tenant, "web", key_ring=KEY_RING, origin=ORIGIN)
    person.name, person.password = issued.access_key, issued.secret_key
    assert "You signed in with an access key" in person.after_password().post(SETUP, {"action": "enable"}).text
