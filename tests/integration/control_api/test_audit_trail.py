"""What the audit trail records about sign-ins and changes, and what it keeps from its readers."""

from __future__ import annotations

import pytest
from django.core.cache import cache
from django.db import InternalError, connection, transaction
from django.test import Client
from rest_framework.test import APIClient

from control.models import AdminUser, AuditEntry
from control.services import auth_event_writer
from control.services.auth_event_writer import AuthEventWriter
from dataplane.telemetry.auth_events import AUTH_EVENTS, MAX_QUEUED, AuthEvent, AuthEventQueue, AuthKind
from tests.support.console import PASSWORD

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

EVENTS = AuditEntry.objects.filter(action__startswith="auth.").order_by("pk")


def test_sign_ins_and_tokens_are_audited(admin: AdminUser) -> None:
    cache.clear()
    AUTH_EVENTS.drain(final=True)
    responses = []
    for path in ("/admin/login/", "/api/v1/token/"):
        for name, password in (("ada", PASSWORD), ("ada", "mistyped"), (PASSWORD, "ada")):
            body = f"username={name}&password={password}"
            responses += [Client(REMOTE_ADDR="192.0.2.7").post(path, body, "application/x-www-form-urlencoded")]
    AuthEventWriter().flush()
    assert [*EVENTS.filter(client_address="192.0.2.7").values_list("action", "actor", "target")] == [
        ("auth.sign_in", "user:ada", "ada"),
        ("auth.sign_in_failed", "anonymous", "ada"),
        ("auth.sign_in_failed", "anonymous", "(unknown name)"),
        ("auth.rest_token", "user:ada", "ada"),
        ("auth.rest_token_failed", "anonymous", "ada"),
        ("auth.rest_token_failed", "anonymous", "(unknown name)"),
    ]
    token = responses[3].json()["token"]
    assert not any(secret in str([*EVENTS.values()]) for secret in (PASSWORD, "mistyped", token))


def test_a_flood_is_counted_and_hides_no_success() -> None:
    now = 0.0
    queue = AuthEventQueue(lambda: now)
    for address in ["192.0.2.1"] * 1000 + [f"2001:db8::{number}" for number in range(1000)]:
        queue.add(AuthEvent(AuthKind.SIGN_IN, True, claimed_name="\0\ud800", address=address, details={"error": "\0"}))
    queue.add(AuthEvent(AuthKind.SIGN_IN, actor="user:ada", address="192.0.2.1"))
    now = 60.0
    AuthEventWriter(queue).flush()
    counts = EVENTS.filter(after__has_key="omitted_events").values_list("client_address", "after__omitted_events")
    assert dict(counts) == {"192.0.2.1": 990, "": 950}
    assert (EVENTS.count(), EVENTS.get(action="auth.sign_in").actor) == (63, "user:ada")


def test_only_the_oldest_failures_are_deleted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(auth_event_writer, "RETAINED_FAILURES", 2)
    queue, changes = AuthEventQueue(), AuditEntry.objects.count()
    for name in "abcde":
        queue.add(AuthEvent(AuthKind.STS, failed=name != "a", target=name))
    AuthEventWriter(queue).flush()
    assert [*EVENTS.values_list("target", flat=True)] == ["a", "d", "e"]
    assert AuditEntry.objects.count() == changes + 3


def test_events_wait_for_a_writable_database() -> None:
    queue = AuthEventQueue()
    writer, event = AuthEventWriter(queue), AuthEvent(AuthKind.STS)
    queue.add(event)
    with transaction.atomic():
        connection.cursor().execute("SET LOCAL transaction_read_only = on")
        with pytest.raises(InternalError, match="read-only"):
            writer.flush()
        transaction.set_rollback(True)
    writer.flush()
    assert EVENTS.get().created_at == event.occurred_at


def test_a_long_outage_does_not_fill_the_memory() -> None:
    queue = AuthEventQueue(iter(range(3 * MAX_QUEUED)).__next__)
    for number in range(2 * MAX_QUEUED):
        queue.add(AuthEvent(AuthKind.STS, actor=f"app:acme/{number}"))
    *kept, count = queue.drain()
    assert (len(kept), count.details) == (MAX_QUEUED, {"omitted_events": MAX_QUEUED})


def test_an_entry_says_what_changed_and_from_where(client: APIClient, viewer: AdminUser) -> None:
    client.post("/api/v1/tenants/", {"name": "acme"}, format="json")
    client.patch("/api/v1/tenants/acme/", {"enabled": False}, format="json", REMOTE_ADDR="192.0.2.9")
    [entry] = client.get("/api/v1/audit/?client_address=192.0.2.9").json()["results"]
    assert entry["summary"] == "enabled: true -> false"
    browser = Client()
    browser.force_login(viewer)
    assert b"enabled: true -&gt; false" in browser.get("/admin/control/auditentry/?q=192.0.2.9").content


def test_a_viewer_cannot_read_a_token_in_a_webhooks_url(client: APIClient, viewer: AdminUser) -> None:
    client.post("/api/v1/tenants/", {"name": "acme"}, format="json")
    given = {"tenant": "acme", "name": "hook", "url": "https://a.test/hunter2"}
    number = client.post("/api/v1/webhooks/", given, format="json").json()["id"]
    path, pages = f"/api/v1/webhooks/{number}/", "/admin/control/webhook/"
    client.patch(path, {"url": "https://a.test?token=hunter2"}, format="json")
    assert client.get(path).json()["url"] == "https://a.test?token=hunter2"
    assert AuditEntry.objects.get(action="webhook.update").summary == "url_changed: true"
    browser = Client()
    browser.force_login(viewer)
    for url in ("/api/v1/audit/", "/api/v1/webhooks/", path, pages, f"{pages}{number}/change/"):
        shown = browser.get(url).content
        assert b"https://a.test/***" in shown, url
        assert b"hunter2" not in shown, url
    assert b"a.test" not in browser.get(f"{pages}?q=hunter").content


@pytest.mark.parametrize(
    "query", ["webhook/?url__contains=a", "adminuser/?password__gt=a", "adminuser/?otp_recovery_hashes__icontains=a"]
)
def test_lists_cannot_be_filtered_by_secret_columns(viewer: AdminUser, query: str) -> None:
    browser = Client()
    browser.force_login(viewer)
    assert browser.get(f"/admin/control/{query}").status_code == 400


def test_the_summary_shows_where_long_values_differ() -> None:
    before, after = ({"policy": f"{'x' * 200} {effect} {'y' * 200}"} for effect in ("Deny", "Allow"))
    old, new = AuditEntry(before=before, after=after).summary.split(" -> ")
    assert "Deny" in old and "Allow" in new and len(new) < 100
