"""An edit form must not undo a change that was made after the form was opened."""

from __future__ import annotations

import json
import re
from typing import Any

import pytest
from django.db.models import Model
from django.test import Client
from django.urls import reverse
from django.utils.timezone import now

from control.models import AdminUser, App, AuditEntry, Bucket, IamGroup, IamRole, Region, Role, Tenant, Webhook
from control.services.accounts import admin_users, tenants
from tests.support import console
from tests.support.console import ORIGIN
from tests.support.interleaving import interleavings

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

CONFLICT = "was changed after you opened this form"
EMAIL = "new@example.com"
POLICY = "aws/AmazonS3ReadOnlyAccess"
STATEMENT = {"Effect": "Allow", "Principal": {"AWS": "acme"}, "Action": "sts:AssumeRole"}
TRUST = json.dumps({"Version": "2012-10-17", "Statement": [STATEMENT]})


class EditPage:
    """A browser tab that submits the values of the last page that it received."""

    def __init__(self, client: Client, row: Model) -> None:
        self.client, self.url = client, reverse(f"admin:control_{row._meta.model_name}_change", args=[row.pk])
        self._show(client.get(self.url))

    def save(self, **edits: Any) -> bool:
        values = {name: value for name, value in (self.values | edits).items() if value is not None}
        response = self.client.post(self.url, values)
        if response.status_code == 302:
            return True
        self._show(response)
        return False

    def _show(self, response: Any) -> None:
        assert response.status_code == 200
        self.text = response.content.decode()
        self.values = dict(re.findall(r'<input type="hidden" name="(?!csrf)(\w+)" value="([^"]*)"', self.text))
        if "adminform" in response.context:
            self.values |= {field.name: field.value() for field in response.context["adminform"].form}


def create(client: Client, model: type[Model]) -> Model:
    tenant = tenants.create("acme", origin=ORIGIN)
    fields = {"tenant": tenant.pk, "region": Region.objects.get().pk, "trust": TRUST, "url": "http://127.0.0.1/events"}
    client.post(reverse(f"admin:control_{model._meta.model_name}_add"), fields | {"name": "shared", "bucket_limit": 5})
    return model._default_manager.get(name="shared")


@pytest.fixture
def user() -> AdminUser:
    return console.viewer()


@pytest.mark.parametrize(
    ("model", "theirs", "ours"),
    [
        (Tenant, {"enabled": False}, {"email": EMAIL}),
        (Webhook, {"enabled": False}, {"paused": True}),
        (IamRole, {"trust": TRUST.replace("Allow", "Deny")}, {"description": "Reads."}),
        (IamRole, {"attached": [POLICY]}, {"description": "Reads."}),
        (IamGroup, {"attached": [POLICY]}, {"name": "crew"}),
        (App, {"enabled": False}, {"attached": [POLICY]}),
        (Bucket, {"relations": True}, {"public_read": True}),
    ],
)
def test_stale_form_saves_nothing(client: Client, model: type[Model], theirs: Any, ours: Any) -> None:
    row = create(client, model)
    page = EditPage(client, row)
    assert EditPage(client, row).save(**theirs)
    entries = AuditEntry.objects.count()
    assert not page.save(**ours)
    assert CONFLICT in page.text
    assert AuditEntry.objects.count() == entries


def test_conflict_lasts_until_the_form_is_reopened(client: Client, user: AdminUser) -> None:
    page = EditPage(client, user)
    admin_users.update(user, is_active=False, origin=ORIGIN)
    assert not page.save(email=EMAIL)
    assert not page.save()
    assert EMAIL in page.text
    assert EditPage(client, user).save(email=EMAIL)
    user.refresh_from_db()
    assert (user.email, user.is_active) == (EMAIL, False)


def test_validation_error_keeps_the_original_digest(client: Client, user: AdminUser) -> None:
    admin_users.update(user, role=Role.SUPER_ADMIN, origin=ORIGIN)
    page = EditPage(client, user)
    admin_users.update(user, role=Role.READ_ONLY_VIEWER, origin=ORIGIN)
    assert not page.save(email="invalid")
    assert not page.save(email=EMAIL)
    assert CONFLICT in page.text


def test_confirmation_keeps_the_original_digest(client: Client) -> None:
    bucket = create(client, Bucket)
    page = EditPage(client, bucket)
    assert not page.save(public_read=True)
    assert "Make public" in page.text
    assert EditPage(client, bucket).save(relations=True)
    assert not page.save()
    assert CONFLICT in page.text


@pytest.mark.django_db(transaction=True, databases=["default", "regional"])
def test_deactivation_during_the_request_is_kept(client: Client, user: AdminUser) -> None:
    page = EditPage(client, user)
    for saved in interleavings(
        lambda: page.save(email=EMAIL),
        lambda: admin_users.update(user, is_active=False, origin=ORIGIN),
        prepare=lambda: admin_users.update(user, is_active=True, email="", origin=ORIGIN),
    ):
        user.refresh_from_db()
        assert (user.email, user.is_active) == (EMAIL if saved else "", False)


def test_values_outside_the_form_cause_no_conflict(client: Client, user: AdminUser) -> None:
    page = EditPage(client, user)
    AdminUser.objects.filter(pk=user.pk).update(last_login=now(), password="another hash")
    assert not page.save(email="invalid")
    assert page.save(email=EMAIL)


def test_double_click_causes_no_conflict(client: Client, user: AdminUser) -> None:
    page = EditPage(client, user)
    assert page.save(email=EMAIL)
    assert page.save(email=EMAIL)


def test_post_without_a_digest_is_not_checked(client: Client, user: AdminUser) -> None:
    page = EditPage(client, user)
    admin_users.update(user, is_active=False, origin=ORIGIN)
    assert page.save(seen=None)


def test_viewer_gets_no_digest(client: Client, viewer_client: Client) -> None:
    assert "seen" not in EditPage(viewer_client, create(client, Webhook)).values
