"""Administrators choose access keys and secrets through the REST API, the commands and the console."""

from __future__ import annotations

import io
from pathlib import Path

import pytest
from django.core.management import CommandError, call_command
from django.db import IntegrityError, transaction
from django.test import Client
from django.urls import reverse
from rest_framework.test import APIClient

from control.deployment import get_deployment
from control.models import AdminUser, App, AuditEntry, Credential, Role, Tenant
from control.services.accounts import credentials
from control.services.origin import AuditOrigin
from dataplane.errors import EncryptionKeyMissing

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

KEY, SECRET = "web/1.a@example.com", " 8 chars"


@pytest.fixture
def app(client: APIClient) -> App:
    return App.objects.create(tenant=Tenant.objects.create(name="acme"), name="web")


def secret_of(access_key: str) -> str:
    return credentials.decrypt_secret(Credential.objects.get(access_key=access_key), key_ring=get_deployment().key_ring)


def test_rest_creates_resets_and_deletes_a_chosen_key(client: APIClient, app: App) -> None:
    chosen = {"client_id": KEY, "client_secret": SECRET}
    assert client.post("/api/v1/credentials/", {"app": app.pk, **chosen}, format="json").status_code == 201
    assert secret_of(KEY) == SECRET
    for fields, status in ((chosen, 409), ({"client_id": "a,b"}, 400), ({"client_secret": "7-chars"}, 400)):
        response = client.post("/api/v1/apps/", {"tenant": "acme", "name": "new", **fields}, format="json")
        assert (response.status_code, b"7-chars" in response.content, App.objects.count()) == (status, False, 1)
    client.post(f"/api/v1/credentials/{KEY}/reset-secret/", {"client_secret": "the second"}, format="json")
    assert secret_of(KEY) == "the second"
    assert client.delete(f"/api/v1/credentials/{KEY}/").status_code == 204
    assert SECRET not in str(list(AuditEntry.objects.values()))


def test_commands_read_the_secret_from_a_file(app: App, tmp_path: Path) -> None:
    def run(secret: str, *arguments: str) -> None:
        (tmp_path / "secret").write_text(f"{secret}\n")
        call_command(*arguments, "--app-name=new", f"--secret-key-file={tmp_path / 'secret'}", stdout=io.StringIO())

    run("the first", "apps_create", "--access-key", KEY)
    run(SECRET, "apps_reset_secret")
    run("the third", "credentials_create", "--access-key", "other")
    assert (secret_of(KEY), secret_of("other")) == (SECRET, "the third")
    with pytest.raises(CommandError, match="0 characters"):
        run("", "credentials_create")


def test_the_console_accepts_a_chosen_key_and_shows_a_service_account(app: App) -> None:
    browser, fields = Client(), {"app": app.pk, "client_id": KEY, "client_secret": SECRET}
    browser.force_login(AdminUser.objects.get(role=Role.SUPER_ADMIN))
    browser.post(reverse("admin:control_credential_add"), fields)
    assert secret_of(KEY) == SECRET
    assert b"exists already" in browser.post(reverse("admin:control_credential_add"), fields).content
    page = browser.get(reverse("admin:control_credential_change", args=[service_account(app).pk]))
    assert b"nightly" in page.content


def test_an_older_version_can_neither_read_nor_replace_the_secret_of_a_service_account(app: App) -> None:
    row = service_account(app)
    with pytest.raises(EncryptionKeyMissing):
        get_deployment().key_ring.open(row.key_id, bytes(row.sealed_secret), f"credential:{row.access_key}")
    with pytest.raises(IntegrityError), transaction.atomic():
        Credential.objects.filter(pk=row.pk).update(key_id=row.server_key_id)


def service_account(app: App) -> Credential:
    key_ring, origin = get_deployment().key_ring, AuditOrigin("test")
    return credentials.issue(app, key_ring=key_ring, origin=origin, service_account={"name": "nightly"}).credential
