"""Every form and confirmation of the console follows one protocol: sent twice, stale, refused, and as each role.

The pages come from the URL configuration and the forms from the pages, so a new one is tested without being listed.
`tests/browser/test_every_bucket_form.py` covers the pages that need a running node.
"""

from __future__ import annotations

import re
import socket
import uuid
from collections.abc import Iterator
from dataclasses import replace
from html import unescape

import pytest
from django.contrib import admin
from django.urls import resolve
from django.utils import timezone
from pytest_django import DjangoDbBlocker

from control import deployment
from control.admin.deleted_rows import WORDINGS, cascading_relations
from control.deployment import Deployment
from control.models import AccessLevel, AdminUser, Cell, OpenIdProvider, Role, Store, TokenScope
from control.services.accounts import (
    admin_users,
    apps,
    bucket_access,
    encryption_keys,
    grants,
    remotes,
    rest_tokens,
    tenants,
    webhooks,
)
from control.services.buckets import buckets
from control.services.iam import groups, identity_policies, managed_policies, roles
from control.services.topology import regions
from control.services.topology.nodes import register_node, register_store
from control.store_access import StoreAccess, StoreRequest, StoreResponse, StoreTimeout
from dataplane.metadata.models import LeaseRow, PersonalDbGroupRow, TaskRow, TierRow
from dataplane.tiers.secrets import TierSecrets
from tests.support import console
from tests.support.console import KEY_RING, ORIGIN, PASSWORD
from tests.support.console_walk import BUCKET, Browser, routes, stored_state, urls_of
from tests.support.html_forms import Form

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

POLICY = '{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"}]}'
TRUST = '{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"*"},"Action":"sts:AssumeRole"}]}'
NEW_PASSWORD = "another-long-password"
INVALID = "no *such //thing"
TYPED = {
    **dict.fromkeys(("name", "username", "recipient"), "fresh"),
    **dict.fromkeys(("new_password1", "new_password2"), NEW_PASSWORD),
    **dict.fromkeys(("password", "old_password"), PASSWORD),
    **dict.fromkeys(("bucket", "resource"), BUCKET),
    **dict.fromkeys(("access_key", "secret_key", "code"), "12345678"),
    "owner": "app acme/web",
}
"""What is typed into an empty field of this name."""
EDITS = {
    "adminuser": {"email": "new@example.com"},
    "iamgroup": {"name": "renamed"},
    "iaminlinepolicy": {"text": POLICY.replace("Allow", "Deny")},
    "iampolicy": {"document": POLICY.replace("Allow", "Deny")},
    "iamrole": {"description": "Reads."},
    "store": {"read_only": "on", "removal": "force"},
}
"""How the row of a model is edited. In other forms, the first checkbox is toggled."""
WITHOUT_EFFECT = {
    "admin:control_access_check",
    "admin:metadata_tierrow_add",  # The remote store does not answer.
    "second_factor",  # The code is wrong.
}
"""The pages on which no submission of the walk changes anything."""
INTERNAL_NAME = re.compile(r"\b[A-Z]\w+ object \(|Log entr|<li>\s*\w\s*</li>|\w+Row\b")


def silent(request: StoreRequest) -> StoreResponse:
    raise StoreTimeout("no reply")


@pytest.fixture(scope="module", autouse=True)
def no_scrub_is_left(django_db_setup: None, django_db_blocker: DjangoDbBlocker) -> Iterator[None]:
    """A scrub is requested over a connection of its own, so the rollback of a test does not remove its lease."""
    yield
    with django_db_blocker.unblock():
        LeaseRow.objects.all().delete()


@pytest.fixture
def closed_url() -> Iterator[str]:
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{reserved.getsockname()[1]}"


@pytest.fixture
def users(installed: Deployment, closed_url: str) -> dict[Role, AdminUser]:
    """A user of each role, in a deployment that has a row for each page."""
    deployment.install(replace(installed, store=StoreAccess("us-east-1", "", 9000, silent)))
    acme, side = tenants.create("acme", origin=ORIGIN), installed.regional
    app = apps.create(acme, "web", key_ring=KEY_RING, origin=ORIGIN).credential.app
    bucket = buckets.create(
        BUCKET, tenant_id=acme.pk, region=side.region, object_lock=False, origin=ORIGIN, regional=side
    )
    grants.grant(app, action="*", resource=BUCKET, origin=ORIGIN)
    identity_policies.put_inline(app, "own", POLICY, origin=ORIGIN)
    webhooks.create(acme, "hook", closed_url, key_ring=KEY_RING, origin=ORIGIN)
    remote = {"url": closed_url, "region": "us-east-1", "access_key": "id", "secret_key": "x"}
    remotes.create(acme, "far", remote, key_ring=KEY_RING, origin=ORIGIN)
    for tenant in (acme, tenants.create("unused", origin=ORIGIN)):
        key = encryption_keys.create(tenant, "payroll", key_ring=KEY_RING, origin=ORIGIN)
        group = groups.create(tenant.pk, "crew", path="/", origin=ORIGIN)
        policy = managed_policies.create(tenant.pk, "all", POLICY, path="/", description="", tags={}, origin=ORIGIN)
        options = {"path": "/", "description": "", "max_session_seconds": 3600, "tags": {}, "boundary": None}
        roles.create(tenant.pk, "reader", TRUST, accountless=False, origin=ORIGIN, **options)  # type: ignore[arg-type]
    encryption_keys.set_enabled(key, enabled=False, origin=ORIGIN)
    identity_policies.attach(group, policy, origin=ORIGIN)
    managed_policies.add_version(policy, POLICY, as_default=False, origin=ORIGIN)
    OpenIdProvider.objects.create(tenant=acme, url="id.example", client_ids=[], thumbprints=[])
    add_operations(closed_url)
    made = {Role.SUPER_ADMIN: console.super_admin()}
    for role in (Role.MEMBER, Role.TENANT_ADMIN, Role.READ_ONLY_VIEWER, Role.ONBOARDER):
        own = acme if role in (Role.MEMBER, Role.TENANT_ADMIN) else None
        made[role] = admin_users.create(role.lower(), password=PASSWORD, role=role, tenant=own, origin=ORIGIN)
    bucket_access.give(
        bucket, bucket_access.RecipientKind.USER, "member", folder="", level=AccessLevel.READ, origin=ORIGIN
    )
    rest_tokens.create(
        made[Role.SUPER_ADMIN], name="ci", scope=TokenScope(TokenScope.values[0]), seconds=3600, origin=ORIGIN
    )
    assert set(made) == set(Role)
    return made


def add_operations(closed_url: str) -> None:
    regions.create("vacant", origin=ORIGIN)
    for number in range(1, 6):
        node = register_node(f"node-{number}", region="us-east-1", origin=ORIGIN)
        register_store(f"store-{number}", node=node, origin=ORIGIN)
    Store.objects.update(last_seen_at=timezone.now())
    Cell.objects.get_or_create(region=node.region, name="rack")
    tier = TierRow(name="COLD", url=closed_url, region="us-east-1", bucket="cold", access_key="id")
    TierSecrets(bytes(32), "secret").seal_into(tier, KEY_RING)
    tier.save()
    TaskRow.objects.create(kind="Probe", payload={}, dead=True)
    LeaseRow.objects.create(name="probe", holder="node-1", token=1, expires=timezone.now())
    PersonalDbGroupRow.objects.create(bucket_id=7, name="notes", uid=uuid.uuid4(), head_index=0, tables={})


def all_urls() -> list[str]:
    # The others are Django's redirects and lists, and the pages before a sign-in.
    skipped = re.compile(r"\(\?P|/r/|/login/|/logout/|/history/|/(control|metadata)/\w+/<path:object_id>/$")
    urls = [url for route in routes(through_gateway=False) if not skipped.search(route) for url in urls_of(route)]
    assert not [url for url in urls if "<" in url], "`urls_of` must learn this kind of parameter"
    return list(dict.fromkeys(urls))


def page_name(form: Form) -> str:
    return resolve(form.url.partition("?")[0]).view_name


def filled(form: Form, closed_url: str) -> Form:
    """Return the form as a user completes it."""
    name = page_name(form)
    if name.endswith("_change") and "seen" in form.fields:
        if edits := EDITS.get(name.split("_")[1]):
            return form.filled(**edits)
        box = next(name for name, kind in form.kinds.items() if kind == "checkbox")
        return replace(form, fields=form.fields | {box: [] if box in form.fields else ["on"]})
    typed = TYPED | {"url": closed_url, "region": "us-east-1"}
    values = {name: typed[name] for name in form.kinds if name in typed and not form.value(name)}
    if name != "admin:control_adminuser_add":
        values |= {name: next(filter(None, each)) for name, each in form.options.items() if not form.value(name)}
    return form.filled(**values)


def offered(browser: Browser, closed_url: str) -> Iterator[Form]:
    for url in all_urls():
        kinds = {(form.url, form.button, *form.kinds): form for form in browser.forms(url)}  # Lists repeat their forms.
        yield from (filled(form, closed_url) for form in kinds.values())


def test_sent_twice(users: dict[Role, AdminUser], closed_url: str) -> None:
    """The second request changes nothing and shows the result of the first. A confirmed change never fails."""
    pages, effective = set(), set()
    for role in (Role.SUPER_ADMIN, Role.MEMBER):
        browser = Browser(users[role])
        for first in offered(browser, closed_url):
            form = first
            with browser.undone():
                before = stored_state()
                while True:
                    lost = browser.submit_and_disconnect(form)
                    once, second = stored_state(), browser.client.post(form.url, form.fields)
                    assert (second["Location"], stored_state()) == (lost["Location"], once), form
                    shown = browser.client.get(second["Location"], follow=True)
                    assert "/login/" not in shown.wsgi_request.path and not INTERNAL_NAME.search(shown.text), form
                    if (question := browser.confirmation_in(shown)) is None or form.is_confirmation:
                        break
                    assert once == before, f"asking changed something: {form}"
                    form = question
                assert not form.is_confirmation or (once != before and "errornote" not in shown.text), form
                pages.add(page_name(form))
                effective |= {page_name(form)} if once != before else set()
    assert pages - effective == WITHOUT_EFFECT
    assert len(effective) > 45


def test_stale(users: dict[Role, AdminUser], closed_url: str) -> None:
    """An edit or a confirmation says what its page showed, and is refused if that is not the current state."""
    browser, checked = Browser(users[Role.SUPER_ADMIN]), 0
    for form in offered(browser, closed_url):
        is_edit = page_name(form).endswith("_change") and "/password_change/" not in form.url
        with browser.undone():
            question = None if form.is_confirmation else browser.confirmation_in(browser.submit(form.filled(_tab="1")))
        for each in filter(None, (form if is_edit or form.is_confirmation else None, question)):
            digests = each.fields.keys() & {"seen", "asked"}
            assert digests, each
            for name in digests:
                with browser.undone():
                    before, shown = stored_state(), browser.submit(each.filled(**{name: "another state"}))
                    assert stored_state() == before, each
                    assert re.search("was changed after you opened|has changed since you", shown.text), each
                checked += 1
    assert checked > 45


def test_refused(users: dict[Role, AdminUser], closed_url: str) -> None:
    """Invalid text changes nothing, stays in the form with the other input, and is reported at its field."""
    browser, refused, tried = Browser(users[Role.SUPER_ADMIN]), 0, set()
    for valid in offered(browser, closed_url):
        texts = [name for name, kind in valid.kinds.items() if kind in ("text", "textarea", "email", "url", "number")]
        for name in texts:
            if (page_name(valid), name) in tried or page_name(valid) in WITHOUT_EFFECT:
                continue
            tried.add((page_name(valid), name))
            form = valid.filled(**{name: INVALID})
            with browser.undone():
                before = stored_state()
                shown = browser.client.post(form.url, form.fields, headers={"Accept": "*/*"})
                if shown.status_code == 302 or browser.confirmation_in(shown) or "anvil-secret" in shown.text:
                    continue  # The field takes any text.
                assert stored_state() == before, (name, form)
                again = next(each for each in browser.forms_in(shown) if each.button == form.button)
                assert [again.value(each) for each in texts] == [form.value(each) for each in texts], (name, form)
                if "adminform" in shown.context:
                    assert name in shown.context["adminform"].form.errors, (
                        name,
                        shown.context["adminform"].form.errors,
                    )
                else:
                    assert re.search(rf'role="alert"[^>]*>(<bdi>)?\w* ?(name|{name})', shown.text, re.I), (name, form)
                refused += 1
    assert refused > 35


def test_as_each_role(users: dict[Role, AdminUser], closed_url: str) -> None:
    """A role is offered only what it may do, and the forms of a super admin change nothing in its hands."""
    every_form = list(offered(Browser(users.pop(Role.SUPER_ADMIN)), closed_url))
    for role, user in users.items():
        browser, own, links = Browser(user), set(), set()
        pages = {url: browser.client.get(url) for url in all_urls()}
        for url, page in pages.items():
            if page.status_code == 200 and "html" in page["Content-Type"]:
                assert not INTERNAL_NAME.search(page.text), (role, url)
                own |= {(form.url, form.button) for form in browser.forms_in(page)}
                links |= {unescape(link) for link in re.findall(r'href="(/admin/[^"#]*)"', page.text)}
        assert own, role
        for link in links:
            assert (pages.get(link) or browser.client.get(link)).status_code != 403, (role, link)
        token, before = browser.client.cookies["anvil_csrf"].value, stored_state()
        for theirs in every_form:
            form = theirs.filled(csrfmiddlewaretoken=token, sure="yes")
            with browser.undone():
                status = browser.client.post(form.url, form.fields).status_code
                is_correct = status != 403 if (form.url, form.button) in own else stored_state() == before
                assert is_correct and status < 500, (role, status, form)


def test_everything_that_is_deleted_with_a_row_has_a_wording() -> None:
    admin.autodiscover()
    waiting = [model for model, page in admin.site._registry.items() if getattr(page, "removable", False)]
    reached: set[type] = set()
    while waiting:
        found = {relation.related_model for relation in cascading_relations(waiting.pop())} - reached
        reached |= found
        waiting += found
    assert {model.__name__ for model in reached} - WORDINGS.keys() == set()
