"""Who sees which usage, through REST and in the console."""

from __future__ import annotations

from datetime import UTC, date, datetime
from uuid import uuid4

import pytest
from rest_framework.test import APIClient

from control.models import AdminUser, DailyUsage, UsageLedger
from control.services.accounts import tenants
from tests.integration.control_api.test_tokens import browser_of, holder, sign_in
from tests.support import console
from tests.support.console import ORIGIN

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

URL = "/api/v1/usage/"
PAGE = "/admin/control/node/usage/"
MARCH = {"from": "2026-03-01", "to": "2026-03-31"}


@pytest.fixture
def tom(admin: AdminUser) -> AdminUser:
    """The admin of acme. Two regions have recorded it, globex, and a deleted tenant that was called acme too."""
    acme, start = tenants.create("acme", origin=ORIGIN), datetime(2026, 3, 1, tzinfo=UTC)
    owners = ((acme.pk, "acme", "photos", 1), (-1, "acme", "former", 100), (-2, "globex", "payroll", 10_000))
    for region in ("europe", "us-east-1"):
        ledger = UsageLedger.objects.create(id=uuid4(), region=region, started_at=start)
        DailyUsage.objects.bulk_create(
            DailyUsage(
                ledger_id=ledger.pk,
                day=day,
                tenant_id=tenant_id,
                tenant=tenant,
                bucket_id=amount,
                bucket=bucket,
                storage_class="STANDARD",
                byte_seconds=3600 * amount,
                sent_bytes=amount,
            )
            for tenant_id, tenant, bucket, amount in owners
            for day in (date(2026, 2, 28), date(2026, 3, 1), date(2026, 3, 31), date(2026, 4, 1))
        )
    return console.tenant_admin(acme)


def test_one_call_gives_a_month_of_every_tenant_over_all_regions(viewer_client: APIClient, tom: AdminUser) -> None:
    month = viewer_client.get(URL, {"to": "2026-03-31"}).json()
    assert (month["from"], month["complete"]) == ("2026-03-01", True)
    sums = [(line["tenant"], line["byte_hours"], line["sent_bytes"]) for line in month["results"]]
    assert sums == [("acme", 400, 400), ("acme", 4, 4), ("globex", 40_000, 40_000)]
    [line] = viewer_client.get(URL, MARCH | {"by": "region", "region": "europe", "tenant": "globex"}).json()["results"]
    assert (line["region"], line["byte_hours_by_class"]) == ("europe", {"STANDARD": 20_000})
    for running in ({}, {"to": "9999-12-31"}):
        assert viewer_client.get(URL, running).json()["complete"] is False
    for name, value in (("since", "2026-03-01"), ("format", "csv")):
        refusal = viewer_client.get(URL, {name: value})
        assert (refusal.status_code, list(refusal.json()["fields"])) == (400, [name])


def test_a_tenant_admin_sees_neither_other_tenants_nor_a_deleted_namesake(tom: AdminUser) -> None:
    program, browser = holder(sign_in(tom)), browser_of(tom)
    lines = program.get(URL, MARCH | {"by": "bucket"}).json()["results"]
    assert [(line["bucket"], line["sent_bytes"]) for line in lines] == [("photos", 4)]
    assert [line["sent_bytes"] for line in program.get(URL, MARCH | {"by": "day"}).json()["results"]] == [2, 2]
    for name in ({"tenant": "globex"}, {"bucket": "payroll"}, {"bucket": "former"}, {"bucket": "never-used"}):
        assert program.get(URL, MARCH | name).status_code == 404
    for query in (MARCH, MARCH | {"csv": "1"}):
        text = browser.get(PAGE, query).content.decode()
        assert ("photos" in text, "payroll" in text, "former" in text) == (True, False, False)


def test_the_page_has_charts_a_total_and_a_file(admin: AdminUser, tom: AdminUser) -> None:
    browser = browser_of(admin)
    page = browser.get(PAGE, MARCH)
    assert [chart.title for chart in page.context["charts"] if chart.lines] == ["Stored", "Transferred"]
    assert dict(page.context["total"])["Out"] == "39.5 KiB"
    assert [names for names, _ in page.context["rows"]] == [["globex (deleted)"], ["acme (deleted)"], ["acme"]]
    assert "The usage of all regions" in page.content.decode()
    file = browser.get(PAGE, MARCH | {"csv": "1", "tenant": "globex"})
    assert file.content.decode().splitlines()[1] == "globex,-2,40000,40000,0,0,0,0,0,0,0,40000"
    assert browser.get(PAGE, {"from": "0001-01-01", "to": "9999-12-31"}).status_code == 200
    assert "give a day that exists" in browser.get(PAGE, {"from": "March"}).content.decode()
