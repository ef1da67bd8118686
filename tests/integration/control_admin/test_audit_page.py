"""The audit trail has every change of an account, and the console, REST and the command find the same entries."""

from __future__ import annotations

import io
import json
from datetime import UTC, datetime

import pytest
from django.core.management import call_command
from django.test import Client
from rest_framework.test import APIClient

from control.models import AdminUser, AuditEntry, IamGroup
from control.services.accounts import encryption_keys, tenants
from tests.support.console import KEY_RING, ORIGIN, PASSWORD

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

URL = "/admin/control/auditentry/"


def test_a_change_of_ones_own_password_is_audited_only_if_it_happens(client: Client) -> None:
    new = {"new_password1": PASSWORD[::-1], "new_password2": PASSWORD[::-1]}
    entries = AuditEntry.objects.filter(action="user.set_password").values_list("actor", "target")
    assert client.post("/admin/password_change/", {"old_password": "mistyped", **new}).status_code == 200
    assert not entries.exists()
    assert client.post("/admin/password_change/", {"old_password": PASSWORD, **new}).status_code == 302
    assert list(entries) == [("user:ada", "ada")]
    assert client.get(URL).status_code == 200, "the session goes on"


def test_what_is_deleted_with_a_tenant_is_audited() -> None:
    tenant = tenants.create("acme", origin=ORIGIN)
    encryption_keys.create(tenant, "payroll", key_ring=KEY_RING, origin=ORIGIN)
    IamGroup.objects.create(tenant=tenant, name="staff")
    tenants.delete(tenant, origin=ORIGIN)
    assert set(
        AuditEntry.objects.filter(tenant="acme", action__endswith=".delete").values_list("action", "target")
    ) == {
        ("encryption_key.delete", "acme/payroll"),
        ("iam_group.delete", "acme/staff"),
        ("tenant.delete", "acme"),
    }


@pytest.fixture
def entries() -> None:
    for target, action, tenant, day, after in (
        ("photos/", "bucket.give_access", "acme", 1, {"recipient": "Zoë"}),
        ("videos/", "bucket.give_access", "acme-labs", 2, {"recipient": "dora"}),
        ("<b>old", "bucket.delete", "acme", 3, None),
    ):
        at = datetime(2020, 1, day, 23, 30, tzinfo=UTC)
        AuditEntry.objects.create(
            created_at=at, actor="user:x", action=action, target=target, tenant=tenant, after=after
        )


def shown(client: Client, **asked: str) -> list[str]:
    return sorted(entry.target for entry in client.get(URL, asked).context["cl"].result_list)


def listed(*arguments: str) -> list[str]:
    printed = io.StringIO()
    call_command("audit_list", "--format", "json", *arguments, stdout=printed)
    return sorted(row["target"] for row in json.loads(printed.getvalue()))


@pytest.mark.usefixtures("entries")
def test_the_search_finds_actions_and_recipients(client: Client) -> None:
    rest = APIClient()
    rest.force_authenticate(AdminUser.objects.get())
    for text, expected in (
        ("give_access", ["photos/", "videos/"]),
        ("zoë", ["photos/"]),
        ("DORA give_access", ["videos/"]),
        ("dora bucket.delete", []),
    ):
        served = sorted(row["target"] for row in rest.get("/api/v1/audit/", {"search": text}).json()["results"])
        assert shown(client, q=text) == served == listed("--search", text) == expected
    assert "&lt;b&gt;old" in client.get(URL).content.decode()


@pytest.mark.usefixtures("entries")
def test_filters_select_a_tenant_and_whole_days_in_the_browsers_zone(client: Client) -> None:
    assert shown(client, tenant="acme") == ["<b>old", "photos/"]
    day = {"created_at_from": "2020-01-02", "created_at_to": "2020-01-02"}
    assert shown(client, **day) == listed("--since", "2020-01-02", "--until", "2020-01-02") == ["videos/"]
    client.cookies["anvil_time_zone"] = "Europe/Berlin"
    assert shown(client, **day) == ["photos/"]
    assert shown(client, created_at_from="0001-01-01", created_at_to="9999-12-31", tenant="acme-labs") == ["videos/"]
    assert client.get(URL, {"created_at_from": "soon"}).status_code == 302
