"""What happens to the result of a form afterwards, and what particular confirmations and refusals say."""

from __future__ import annotations

import re
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from typing import Any

import pytest
from django.db import connections
from django.db.models import F
from django.test import Client

from control.deployment import Deployment
from control.models import AdminUser, App, Credential, FormSubmission, IamInlinePolicy, Role, Store, Tenant
from control.services.accounts import admin_users, apps, credentials, encryption_keys, grants, tenants
from control.services.iam import groups, identity_policies, managed_policies, roles
from control.services.topology.nodes import register_node, register_store
from tests.support import console
from tests.support.console import KEY_RING, ORIGIN, PASSWORD
from tests.support.console_walk import Browser, stored_state
from tests.support.html_forms import Form

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

DENY = '{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":"s3:*","Resource":"*"}]}'
ALLOW = DENY.replace("Deny", "Allow")
SECRET = re.compile(r'id="client-secret"[^>]*>([^<]+)<')


@pytest.fixture
def browser(installed: Deployment) -> Browser:
    return Browser(console.super_admin())


@pytest.fixture
def app(installed: Deployment) -> App:
    return apps.create(tenants.create("acme", origin=ORIGIN), "web", key_ring=KEY_RING, origin=ORIGIN).credential.app


def form_at(browser: Browser, path: str, **values: str) -> Form:
    return browser.forms(f"/admin/control/{path}")[0].filled(**values)


def age_submissions(age: timedelta) -> None:
    FormSubmission.objects.update(updated_at=F("updated_at") - age)


@pytest.mark.django_db(transaction=True, databases=["default", "regional"])
def test_simultaneous_requests_issue_one_key_and_all_show_it(browser: Browser, app: App) -> None:
    form = form_at(browser, f"credential/add/?app={app.pk}")

    def submit(_: int) -> str:
        client = Client(enforce_csrf_checks=True)
        client.cookies.update(browser.client.cookies)
        try:
            return str(SECRET.findall(client.post(form.url, form.fields).text)[0])
        finally:
            connections.close_all()

    with ThreadPoolExecutor(4) as workers:
        assert len(set(workers.map(submit, range(4)))) == 1
    assert app.credentials.count() == 2


def test_a_secret_is_shown_again_only_to_its_browser_and_not_for_long(browser: Browser, app: App) -> None:
    form = form_at(browser, f"credential/add/?app={app.pk}")
    shown = browser.submit(form)
    [secret], url = SECRET.findall(shown.text), shown.redirect_chain[-1][0]
    assert secret in browser.client.get(url).text and "no-store" in shown["Cache-Control"]
    [stored] = FormSubmission.objects.values_list()
    assert url.rpartition("=")[2] not in str(stored) and secret.encode() not in bytes(stored[-1] or b"")

    other_browser, signed_out = Browser(AdminUser.objects.get()), Client()
    other_browser.forms(form.url)
    signed_out.cookies["anvil_csrf"] = browser.client.cookies["anvil_csrf"].value
    for client in (other_browser.client, signed_out):
        assert secret not in client.get(url, follow=True).text

    age_submissions(timedelta(minutes=6))
    assert "is no longer shown" in browser.client.get(url, follow=True).text
    assert "nothing was done again" in browser.submit(form).text
    assert FormSubmission.objects.get().sealed_result is None
    assert app.credentials.count() == 2


def test_a_late_repetition_does_not_report_an_old_change_as_new(browser: Browser, app: App) -> None:
    form = form_at(browser, f"grant/add/?app={app.pk}", action="*", resource="photos")
    browser.submit(form)
    grants.revoke(app, action="*", resource="photos", origin=ORIGIN)
    age_submissions(timedelta(seconds=30))
    assert "nothing was done again" in browser.submit(form).text
    assert not app.grants.exists()


def test_an_interrupted_submission_is_not_repeated(browser: Browser, app: App) -> None:
    form = form_at(browser, f"credential/add/?app={app.pk}")
    browser.submit(form)
    FormSubmission.objects.update(is_finished=False, sealed_result=None)
    age_submissions(timedelta(minutes=1))
    assert "Check whether the change was made" in browser.submit(form).text
    assert app.credentials.count() == 2


def test_failed_sign_ins_are_not_stored(browser: Browser) -> None:
    browser.client.logout()
    browser.submit(browser.forms("/admin/login/")[0].filled(username="ada", password="wrong"))
    assert not FormSubmission.objects.exists()


def test_a_second_tab_does_not_reset_a_new_secret(browser: Browser, app: App) -> None:
    form = form_at(browser, f"credential/{Credential.objects.get().pk}/reset-secret/")
    credentials.reset_secret(Credential.objects.get(), key_ring=KEY_RING, origin=ORIGIN)
    before = stored_state()
    assert "has changed since you were asked" in browser.submit(form).text
    assert stored_state() == before


@pytest.mark.parametrize("name", ["guard", "Guard"])
def test_a_new_inline_policy_replaces_none(browser: Browser, app: App, name: str) -> None:
    identity_policies.put_inline(app, "guard", DENY, origin=ORIGIN)
    shown = browser.submit(form_at(browser, "iaminlinepolicy/add/", owner="app acme/web", name=name, text=ALLOW))
    assert "exists already" in shown.text
    assert IamInlinePolicy.objects.get().text == DENY


def test_a_policy_form_says_why_it_is_refused(browser: Browser, app: App) -> None:
    policy = managed_policies.create(app.tenant_id, "all", DENY, path="/", description="", tags={}, origin=ORIGIN)
    for _ in range(managed_policies.MAX_VERSIONS - 1):
        managed_policies.add_version(policy, DENY, as_default=False, origin=ORIGIN)
    form = form_at(browser, f"iampolicy/{policy.pk}/change/", document=ALLOW)
    assert "Delete an old one under Versions" in browser.submit(form).text
    assert "but not both" in browser.submit(form.filled(version="2")).text


def listed(browser: Browser, path: str) -> list[str]:
    page = browser.client.get(f"/admin/control/{path}/delete/").text
    return re.findall(r"<li>(.*?)</li>", page.partition('id="also-deleted"')[2].partition("</ul>")[0])


def test_a_member_and_their_app_name_each_other(browser: Browser, app: App) -> None:
    dora = admin_users.create("dora", password=PASSWORD, role=Role.MEMBER, tenant=app.tenant, origin=ORIGIN)
    assert dora.app is not None
    grants.grant(dora.app, action="*", resource="photos", origin=ORIGIN)
    assert listed(browser, f"app/{dora.app.pk}") == ["Console accounts: dora", "Grants: * on photos"]
    assert listed(browser, f"adminuser/{dora.pk}") == [f"Apps: {dora.app}", "Grants: * on photos"]


def test_a_deletion_names_the_rules_that_it_rewrites_and_is_refused_if_more_would_go(
    browser: Browser, app: App
) -> None:
    trust = (
        '{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"%s"}}]}'
    )
    options: dict[str, Any] = {
        "path": "/",
        "description": "",
        "max_session_seconds": 3600,
        "tags": {},
        "boundary": None,
    }
    roles.create(
        app.tenant_id, "reader", trust % "arn:aws:iam::acme:user/web", accountless=False, origin=ORIGIN, **options
    )
    before = stored_state()
    assert "policies or ACLs of acme/reader" in browser.client.get(f"/admin/control/app/{app.pk}/delete/").text
    assert stored_state() == before
    form = form_at(browser, f"app/{app.pk}/delete/")
    groups.add(groups.create(app.tenant_id, "crew", path="/", origin=ORIGIN), app, origin=ORIGIN)
    assert "Nothing was deleted" in browser.submit(form).text
    assert "Group memberships: web in crew" in listed(browser, f"app/{app.pk}")


def test_refusals_come_instead_of_the_question(browser: Browser, app: App) -> None:
    key, ada = encryption_keys.create(app.tenant, "payroll", key_ring=KEY_RING, origin=ORIGIN), AdminUser.objects.get()
    for path, reason in (
        (f"tenant/{Tenant.objects.get().pk}", "still has"),
        (f"encryptionkey/{key.pk}", "disable it first"),
        (f"adminuser/{ada.pk}", "the only active super admin"),
    ):
        page = browser.client.get(f"/admin/control/{path}/delete/")
        assert reason in page.text and not browser.forms_in(page)
    page = browser.submit(form_at(browser, f"adminuser/{ada.pk}/access/"))
    assert "the only active super admin" in page.text and not browser.confirmation_in(page)
    encryption_keys.set_enabled(key, enabled=False, origin=ORIGIN)
    assert (
        "No object, upload or bucket setting"
        in browser.client.get(f"/admin/control/encryptionkey/{key.pk}/delete/").text
    )


@pytest.fixture
def last_drive(installed: Deployment) -> Store:
    node = register_node("node-1", region="us-east-1", origin=ORIGIN)
    for number in range(1, 7):
        register_store(f"store-{number}", node=node, origin=ORIGIN)
    return Store.objects.get(number=6)


@pytest.mark.parametrize("confirmed", [{}, {"sure": "yes"}])
def test_a_refused_drive_form_saves_no_part(browser: Browser, last_drive: Store, confirmed: dict[str, str]) -> None:
    form = form_at(browser, f"store/{last_drive.pk}/change/", read_only="on", fixed_weight="2", removal="remove")
    before, shown = stored_state(), browser.submit(form.filled(**confirmed))
    assert "would be left" in shown.text and not browser.confirmation_in(shown)
    assert stored_state() == before
