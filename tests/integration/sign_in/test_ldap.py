"""The console's sign-in form against a real OpenLDAP server."""

from __future__ import annotations

import socket
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import contextmanager
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from django.contrib import auth
from django.test import Client

from control.deployment import get_deployment
from control.models import AdminUser, AuditEntry, ExternalIdentity, Role, Tenant
from control.services.accounts import admin_users, apps, unconfirmed_people
from control.services.origin import AuditOrigin
from control.sign_in.attempts import PER_ADDRESS
from control.sign_in.provider_accounts import current_config
from control.sign_in.provider_calls import MAX_CONCURRENT_CALLS
from tests.support import console
from tests.support.programs.slapd import GROUPS, PASSWORD, PEOPLE, Slapd, running_slapd
from tests.support.tls import Authority
from tests.support.waiting import wait_until

pytestmark = pytest.mark.django_db(databases=["default", "regional"])
SetOptions = Callable[..., None]
ENDS_A_HANG = pytest.mark.timeout(180, method="thread", func_only=True)
"""A signal cannot interrupt libldap. Creating the databases alone can take a minute, so fixtures do not count."""


@pytest.fixture(scope="module")
def authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    return Authority(tmp_path_factory.mktemp("authority"))


@pytest.fixture(scope="module")
def slapd(tmp_path_factory: pytest.TempPathFactory, authority: Authority) -> Iterator[Slapd]:
    with running_slapd(tmp_path_factory.mktemp("slapd"), authority.ca) as server:
        server.add_group("Ops", server.add_person("olga"), server.add_person("ada"))
        # The two groups contain each other.
        team = server.add_group("team", server.add_person("bea", r"cn=Müller\, Bea (Sales*)"), f"cn=staff,{GROUPS}")
        server.add_group("staff", team, f"uid=reused,{PEOPLE}", f"uid=renamed,{PEOPLE}")
        yield server


@pytest.fixture(autouse=True)
def configured(slapd: Slapd, authority: Authority, set_options: SetOptions, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LDAPTLS_CACERT", str(authority.file))
    monkeypatch.setattr("control.sign_in.ldap_directory.RETRY_SECONDS", 0)
    set_options(**slapd.options)


def submit(username: str, password: str = PASSWORD) -> Any:
    return Client().post("/admin/login/", {"username": username, "password": password})


def sign_in(username: str, password: str = PASSWORD) -> Any:
    response = submit(username, password)
    assert response.status_code == 302, response.context["form"].errors
    return auth.get_user(response.client)


@pytest.mark.parametrize("url", ["url", "tls_url"])
def test_direct_and_nested_groups_give_roles(slapd: Slapd, set_options: SetOptions, url: str) -> None:
    set_options(LDAP_URL=getattr(slapd, url))
    olga, bea = sign_in("OLGA"), sign_in("bea")
    assert (olga.username, olga.role, bea.role, bea.tenant.name) == ("olga", "SuperAdmin", "Member", "acme")
    assert sign_in("olga") == olga


@pytest.mark.parametrize("name", ["*", "olg*", "olga)(uid=*", r"olg\61", "%d", "nobody"])
def test_a_name_is_not_a_filter(name: str) -> None:
    assert "do not match" in submit(name).text


def test_a_wrong_or_empty_password_fails(slapd: Slapd) -> None:
    from control.sign_in import ldap_directory

    with slapd.connection() as connection:
        connection.simple_bind_s(f"uid=olga,{PEOPLE}", "")  # The server accepts it.
    for password in ("", "\0", "wrong", "x" * 300_000):
        assert ldap_directory.authenticate(current_config().ldap, "olga", password) is None


def test_an_ambiguous_name_fails(set_options: SetOptions, caplog: pytest.LogCaptureFixture) -> None:
    set_options(LDAP_USER_FILTER="(|(uid=%s)(mail=%s))")
    assert "do not match" in submit("office@example.com").text
    assert "matches several entries" in caplog.text


def test_a_tls_failure_at_localhost_explains_the_name_check(
    slapd: Slapd, set_options: SetOptions, caplog: pytest.LogCaptureFixture
) -> None:
    set_options(LDAP_URL=f"ldaps://localhost:{slapd.tls_port}")
    assert submit("olga").status_code == 503
    assert "expects the machine's host name" in caplog.text


def test_the_directory_cannot_open_a_local_account() -> None:
    assert "do not match" in submit("ada").text
    assert sign_in("Ada") != sign_in("ada", console.PASSWORD)


def test_a_chosen_access_key_does_not_lock_out_a_person_with_that_name() -> None:
    person, tenant = sign_in("olga"), Tenant.objects.create(name="stranger")
    apps.create(tenant, "web", key_ring=get_deployment().key_ring, origin=AuditOrigin("test"), access_key="olga")
    assert sign_in("olga") == person


def test_an_account_follows_the_entry_and_not_its_name(slapd: Slapd) -> None:
    dn = slapd.add_person("reused")
    first = sign_in("reused")
    with slapd.connection() as connection:
        connection.rename_s(dn, "uid=renamed")
    slapd.add_person("reused")
    assert sign_in("renamed") == first != sign_in("reused")


def test_a_dn_selects_one_of_several_groups_with_a_name(slapd: Slapd, set_options: SetOptions) -> None:
    set_options(SIGN_IN_ROLES="[CN=OPS, OU=Groups, DC=example, DC=com]=SuperAdmin")
    carl = slapd.add_person("carl")
    slapd.add_group("ops", carl, parent=slapd.add(f"ou=branch,{GROUPS}", objectClass="organizationalUnit"))
    slapd.add_group(f"cn=ops,{GROUPS}".replace(",", r"\,"), carl)
    assert sign_in("olga").role == "SuperAdmin"
    assert "is in no group" in submit("carl").text


def test_losing_a_posix_group_ends_access(slapd: Slapd, set_options: SetOptions) -> None:
    set_options(LDAP_GROUP_FILTER="(memberUid=%s)")
    group = slapd.add(f"cn=leads,{GROUPS}", objectClass="posixGroup", gidNumber="7", memberUid="bea")
    browser = submit("BEA").client
    assert auth.get_user(browser).role == "TenantAdmin"
    slapd.delete(group)
    assert "is in no group" in submit("bea").text
    assert not auth.get_user(browser).is_authenticated


def test_a_session_lasts_eight_hours_and_there_is_no_rest_token() -> None:
    assert submit("olga").client.session.get_expiry_age() == pytest.approx(8 * 3600, abs=120)
    response = Client().post("/api/v1/token/", {"username": "olga", "password": PASSWORD}, "application/json")
    assert 400 <= response.status_code < 500
    assert not AdminUser.objects.filter(rest_tokens__isnull=False).exists()


def test_referrals_are_not_followed(slapd: Slapd) -> None:
    with socket.create_server(("127.0.0.1", 0)) as other:
        other.setblocking(False)
        target = f"ldap://127.0.0.1:{other.getsockname()[1]}/{PEOPLE}"
        slapd.add(f"ou=remote,{PEOPLE}", objectClass=["referral", "extensibleObject"], ref=target)
        sign_in("olga")
        with pytest.raises(BlockingIOError):
            other.accept()


@pytest.mark.parametrize("fault", ["authority", "host"])
def test_the_certificate_is_verified(
    slapd: Slapd, authority: Authority, set_options: SetOptions, tmp_path: Path, fault: str
) -> None:
    certificate = (Authority(tmp_path).ca, "127.0.0.1") if fault == "authority" else (authority.ca, "dc.example.com")
    with running_slapd(tmp_path, *certificate) as untrusted:
        untrusted.add_group("ops", untrusted.add_person("una"))
        for url in (untrusted.tls_url, untrusted.url):
            set_options(LDAP_URL=url)
            assert submit("una").status_code == 503
        set_options(LDAP_TLS_REQUIRED="false")
        sign_in("una")
        untrusted.program.kill()
        set_options(LDAP_URL=f"{untrusted.tls_url},{slapd.tls_url}")
        sign_in("olga")


@pytest.mark.parametrize(
    ("option", "value", "logged"),
    [("LDAP_BIND_PASSWORD", "wrong", "Check LDAP_BIND_DN"), ("LDAP_GROUP_BASE", "dc=typo", "below dc=typo")],
)
def test_a_wrong_option_is_logged_and_locks_nobody_out(
    set_options: SetOptions, caplog: pytest.LogCaptureFixture, option: str, value: str, logged: str
) -> None:
    earlier = submit("olga").client
    set_options(**{option: value})
    assert {submit("olga").status_code for _ in range(PER_ADDRESS + 1)} == {503}
    assert logged in caplog.text
    assert auth.get_user(earlier).is_authenticated
    sign_in("ada", console.PASSWORD)


def cpu_seconds_of_other_threads() -> float:
    return time.process_time() - time.thread_time()


@ENDS_A_HANG
@pytest.mark.parametrize("url", ["url", "tls_url"])
def test_a_frozen_server_times_out_without_spinning(slapd: Slapd, set_options: SetOptions, url: str) -> None:
    set_options(LDAP_URL=getattr(slapd, url), LDAP_TIMEOUT_SECONDS="1")
    Client().get("/admin/login/")
    with slapd.program.frozen():
        before = cpu_seconds_of_other_threads()
        assert "directory is unavailable" in submit("olga").text
        assert cpu_seconds_of_other_threads() - before < 0.5


@contextmanager
def distant_frozen_server() -> Iterator[str]:
    """Yield the URL of a server that never responds. As across a network, a connection to it takes a moment."""
    with socket.create_server(("127.0.0.1", 0), backlog=0) as listener, ThreadPoolExecutor(1) as pool:
        port = listener.getsockname()[1]

        def make_room() -> None:
            syn_sent = f":{port:04X} 02 "
            wait_until(lambda: syn_sent in Path("/proc/net/tcp").read_text(), "a client is connecting")
            listener.accept()[0].close()

        with socket.create_connection(("127.0.0.1", port)):  # It fills the queue, so the next client must try twice.
            room = pool.submit(make_room)
            yield f"ldaps://127.0.0.1:{port}"
            room.result()


@ENDS_A_HANG
def test_the_next_server_is_used_if_a_tls_handshake_stalls(
    slapd: Slapd, set_options: SetOptions, caplog: pytest.LogCaptureFixture
) -> None:
    with distant_frozen_server() as url:
        set_options(LDAP_URL=f"{url},{slapd.tls_url}")
        assert sign_in("olga").username == "olga"
    assert f"Cannot use the LDAP server {url}" in caplog.text


@ENDS_A_HANG
def test_stalled_handshakes_do_not_accumulate(
    slapd: Slapd, set_options: SetOptions, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("control.sign_in.ldap_directory.MAX_ATTEMPTS", 1)
    monkeypatch.setattr("control.sign_in.ldap_directory._attempts", {})
    with distant_frozen_server() as url:
        set_options(LDAP_URL=f"{url},{slapd.tls_url}")
        assert sign_in("olga") == sign_in("olga")
    assert "earlier connections still wait for a response" in caplog.text


def test_few_threads_wait_for_a_frozen_server(slapd: Slapd, set_options: SetOptions) -> None:
    from control.sign_in.ldap_directory import authenticate

    set_options(LDAP_TIMEOUT_SECONDS="60")
    count = MAX_CONCURRENT_CALLS + 1
    with ThreadPoolExecutor(count) as pool, slapd.program.frozen():
        calls = [pool.submit(authenticate, current_config().ldap, "olga", PASSWORD) for _ in range(count)]
        refused = next(as_completed(calls))
    assert "Too many sign-ins are waiting" in str(refused.exception())
    assert {call.result().username for call in calls if call is not refused} == {"olga"}


def test_a_local_member_does_not_lock_out_a_person_with_that_name() -> None:
    tenant = Tenant.objects.get()
    local = admin_users.create(
        "olga", password=console.PASSWORD, role=Role.MEMBER, tenant=tenant, origin=console.ORIGIN
    )
    assert sign_in("olga").role == "SuperAdmin"
    assert sign_in("olga", console.PASSWORD) == local


def test_the_check_follows_a_rename_and_suspends_even_the_last_admin(slapd: Slapd, set_options: SetOptions) -> None:
    set_options(SIGN_IN_ROLES="chiefs=SuperAdmin")
    slapd.add_group("chiefs", slapd.add_person("max"), f"uid=maxi,{PEOPLE}")
    browser = submit("max").client
    AdminUser.objects.filter(issuer="").delete()
    with slapd.connection() as connection:
        connection.rename_s(f"uid=max,{PEOPLE}", "uid=maxi")
    console.check_providers()
    slapd.delete(f"uid=maxi,{PEOPLE}")
    slapd.add_person("maxi")
    console.check_providers(timedelta(minutes=5))
    assert auth.get_user(browser).is_superuser
    console.check_providers()
    assert not auth.get_user(browser).is_authenticated
    assert not AdminUser.objects.get().is_superuser


@pytest.mark.parametrize("ended", ["nothing", "user", "app-before", "app-after"])
def test_the_check_lifts_only_its_own_suspension(slapd: Slapd, set_options: SetOptions, ended: str) -> None:
    set_options(SIGN_IN_ROLES=f"{ended}=Member:acme")
    slapd.add_group(ended, dn := slapd.add_person(ended))
    slapd.set_attribute(dn, "objectGUID", f"(*\0{ended}".encode().ljust(16, b"\xff"))
    browser, user = submit(ended).client, sign_in(ended)
    if ended == "app-before":
        apps.set_enabled(user.app, enabled=False, origin=console.ORIGIN)
    slapd.set_attribute(dn, "userAccountControl", b"514")
    console.check_providers()
    state = AdminUser.objects.filter(pk=user.pk).values_list("is_active", "app__enabled")
    assert state.get() == (False, False)
    assert "do not match" in submit(ended).text
    if ended == "user":
        admin_users.update(user, is_active=False, origin=console.ORIGIN)
    elif ended == "app-after":
        apps.set_enabled(user.app, enabled=False, origin=console.ORIGIN)
    slapd.set_attribute(dn, "userAccountControl", b"512")
    console.check_providers()
    assert state.get() == (ended == "nothing",) * 2
    assert not auth.get_user(browser).is_authenticated


@pytest.mark.parametrize(
    "fault",
    [
        {"LDAP_BIND_PASSWORD": "wrong"},
        {"LDAP_BIND_DN": "", "LDAP_BIND_PASSWORD": ""},
        {"LDAP_USER_BASE": GROUPS},
        {"LDAP_GROUP_BASE": PEOPLE},
        {"LDAP_GROUP_BASE": "dc=typo"},
    ],
)
def test_a_failed_check_changes_nothing(slapd: Slapd, set_options: SetOptions, fault: dict[str, str]) -> None:
    browser, entries = submit("olga").client, AuditEntry.objects.count()
    for options in (fault, slapd.options):
        set_options(**options)
        console.check_providers()
        page = browser.get(f"/admin/control/adminuser/{auth.get_user(browser).pk}/access/").text
        assert ("The latest attempt failed" in page) == (options is fault)
    assert ExternalIdentity.objects.get().checked_at and AuditEntry.objects.count() == entries


@pytest.mark.parametrize(("attribute", "past"), [("accountExpires", b"132000000000000000"), ("shadowExpire", b"19000")])
def test_an_expired_account_is_suspended(slapd: Slapd, set_options: SetOptions, attribute: str, past: bytes) -> None:
    set_options(SIGN_IN_ROLES=f"{attribute}=Member:acme")
    slapd.add_group(attribute, dn := slapd.add_person(attribute))
    browser = submit(attribute).client
    slapd.set_attribute(dn, attribute, past + b"0")
    console.check_providers()
    assert auth.get_user(browser).is_authenticated
    slapd.set_attribute(dn, attribute, past)
    console.check_providers()
    assert not auth.get_user(browser).is_authenticated
    assert "do not match" in submit(attribute).text


def test_hidden_flags_suspend_and_restore_nobody(slapd: Slapd, set_options: SetOptions) -> None:
    set_options(SIGN_IN_ROLES="hidden=SuperAdmin")
    people = {name: slapd.add_person(name) for name in ("stays", "disabled", "ungrouped", "absent")}
    group = slapd.add_group("hidden", *people.values())
    for name, dn in people.items():
        slapd.set_attribute(dn, "objectGUID", name.encode().ljust(16))
        slapd.set_attribute(dn, "sAMAccountName", name.encode())
        sign_in(name)

    def active_after_check() -> set[str]:
        console.check_providers()
        return set(AdminUser.objects.filter(is_active=True).values_list("username", flat=True)) & set(people)

    slapd.set_attribute(people["disabled"], "userAccountControl", b"514")
    assert active_after_check() == {"stays", "ungrouped", "absent"}
    slapd.set_attribute(people["disabled"], "userAccountControl", None)
    with slapd.connection() as connection:
        connection.modify_s(group, [(1, "member", [people["ungrouped"].encode()])])  # 1: delete
    assert active_after_check() == {"stays", "absent"}
    [problem] = unconfirmed_people.problems()
    assert "stays" in problem and "userAccountControl" in problem and "LDAP_BIND_DN" in problem

    console.age_provider_checks(timedelta(days=31))
    sign_in("stays")
    assert active_after_check() == active_after_check() == {"stays"}
