"""Tests the overview's backup status, an app's access entries, and forms with many tenants and apps."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db import connection
from django.test import Client
from django.test.utils import CaptureQueriesContext
from django.utils import timezone
from django.utils.html import strip_tags

from control.models import AccessLevel, App, BackupSchedule, Bucket, Grant, Region, Tenant
from control.services import last_backup
from control.services.accounts import bucket_access
from control.services.accounts.bucket_access import RecipientKind
from tests.support.console import ORIGIN, tenant_admin

pytestmark = pytest.mark.django_db(databases=["default", "regional"])


def text_of(client: Client, path: str = "") -> str:
    return " ".join(strip_tags(client.get(f"/admin/{path}").text).split())


def add_apps(numbers: range) -> list[App]:
    tenants = Tenant.objects.bulk_create(Tenant(name=f"tenant-{number:03}") for number in numbers)
    return App.objects.bulk_create(App(tenant=tenant, name="web") for tenant in tenants)


def test_the_overview_shows_the_newest_backup_and_failed_schedules(client: Client) -> None:
    region, now = Region.objects.get(), timezone.now()
    assert "No backup has been recorded. To make backups regularly" in text_of(client)
    last_backup.record(region.name, now - timedelta(days=14))
    assert "The last backup is 2 weeks old" in text_of(client)
    assert client.get("/admin/").context["backup"]["warns"]
    scheduled = f"{now - timedelta(days=3):%Y%m%dT%H%M%SZ}"
    BackupSchedule.objects.create(region=region, place="/b", every_seconds=86_400, keep=1, last_backup=scheduled)
    assert "The last backup is 3 days old" in text_of(client)
    assert not client.get("/admin/").context["backup"]["warns"]
    last_backup.record(region.name, now - timedelta(days=1))
    BackupSchedule.objects.update(last_error="The drive is full.")
    assert "The last backup is 1 day old" in text_of(client)
    assert "1 schedule has failed." in text_of(client)
    client.force_login(tenant_admin(Tenant.objects.create(name="acme")))
    assert "last backup" not in text_of(client)


def test_the_page_of_an_app_lists_its_access_entries(client: Client) -> None:
    app, other = add_apps(range(2))
    bucket = Bucket.objects.create(name="photos", tenant=app.tenant, region=Region.objects.get(), state="ready")
    for folder, level in (("", AccessLevel.READ), ("<b>", AccessLevel.READ_WRITE)):
        bucket_access.give(bucket, RecipientKind.APP, "web", folder=folder, level=level, origin=ORIGIN)
    shown = text_of(client, f"control/app/{app.pk}/change/")
    assert "Read: photos/" in shown
    assert "Read and write: photos/&lt;b&gt;/" in shown
    assert "Access entries none" in text_of(client, f"control/app/{other.pk}/change/")


@pytest.mark.parametrize("page", ["grant/add/", "credential/add/", "bucket/add/", "bucket/", "grant/"])
def test_pages_do_not_grow_with_the_tenants_and_apps(client: Client, page: str) -> None:
    statements = []
    for numbers, is_listed in ((range(2), True), (range(2, 50), True), (range(50, 200), False)):
        add_apps(numbers)
        with CaptureQueriesContext(connection) as queries:
            assert ("tenant-001" in text_of(client, f"control/{page}")) == is_listed
        statements.append(len(queries))
    assert max(statements) == statements[0]


def test_one_of_many_apps_is_found_by_its_label_and_only_within_the_tenant(client: Client) -> None:
    other, *_, app = add_apps(range(200))
    search = {"app_label": "control", "model_name": "grant", "field_name": "app", "term": "tenant-199/web"}
    [found] = client.get("/admin/autocomplete/", search).json()["results"]
    client.post("/admin/control/grant/add/", {"app": found["id"], "action": "*", "resource": "*"})
    assert Grant.objects.get().app == app
    for tenant_id, count in ((app.tenant_id, 1), (other.tenant_id, 0), ("", 1)):
        listing = client.get("/admin/control/grant/", {"app__tenant__id__exact": tenant_id})
        assert listing.context["cl"].result_count == count
    client.force_login(tenant_admin(other.tenant))
    assert client.get("/admin/autocomplete/", search).json()["results"] == []


def test_minios_built_in_policies_are_offered_before_their_first_use(client: Client) -> None:
    app, other = add_apps(range(2))
    page = f"control/app/{app.pk}/change/"
    assert "readwrite (of MinIO)" in text_of(client, page)
    client.post(f"/admin/{page}", {"enabled": "on", "attached": ["readwrite", "readonly"], "bounded": "readonly"})
    app.refresh_from_db()
    assert sorted(policy.name for policy in app.policies.all()) == ["readonly", "readwrite"]
    assert app.boundary == app.tenant.iam_policies.get(name="readonly")
    assert "readwrite (of MinIO)" not in text_of(client, page)
    assert not other.tenant.iam_policies.exists()
