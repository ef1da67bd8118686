"""Named keys in a real Vault, managed by commands, REST and the console."""

from __future__ import annotations

import io
import json
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from django.contrib import admin
from django.core.management import CommandError, call_command
from django.test import Client
from django.urls import reverse
from rest_framework.test import APIClient

from anvil_site.configuration.option_sources import load_options
from control import deployment
from control.models import AuditEntry, EncryptionKey, EncryptionKeyVersion, Tenant
from control.services.accounts import encryption_keys, tenants
from dataplane.errors import VaultUnavailable
from tests.support import console
from tests.support.console import KEY_RING, ORIGIN
from tests.support.programs.vault_server import VaultServer

pytestmark = pytest.mark.django_db(databases=["default", "regional"])
admin.autodiscover()


@pytest.fixture(autouse=True)
def tenant(db: None, vault: VaultServer) -> Iterator[Tenant]:
    with console.installed_deployment() as installed:
        deployment.install(replace(installed, vault=vault.client()))
        yield tenants.create("acme", origin=ORIGIN)


def run(*arguments: str) -> Any:
    output = io.StringIO()
    call_command(*arguments, "--format", "json", stdout=output)
    return json.loads(output.getvalue())


def versions(name: str) -> Mapping[str, bytes]:
    key = encryption_keys.find(Tenant.objects.get().pk, name, key_ring=KEY_RING)
    assert key is not None
    return encryption_keys.plaintext_versions(key, deployment.get_deployment().vault)


def test_a_key_moves_into_vault_through_rotations_and_out_again(vault: VaultServer) -> None:
    name = vault.new_key()
    run("keys_create", "--name", "payroll")
    first = versions("payroll")["1"]
    assert run("keys_rewrap", "--name", "payroll", "--vault-key", name)["vault_key"] == name
    run("keys_rotate", "--name", "payroll")
    both = versions("payroll")
    assert both["1"] == first != both["2"]
    vault.call(f"transit/keys/{name}/rotate")
    vault.call(f"transit/keys/{name}/config", min_decryption_version=2)
    with pytest.raises(CommandError, match="too old"):
        run("keys_rewrap", "--name", "payroll")
    [problem] = encryption_keys.find_vault_problems(vault.client())
    assert "acme/payroll" in problem
    vault.call(f"transit/keys/{name}/config", min_decryption_version=1)
    run("keys_rewrap", "--name", "payroll")
    vault.call(f"transit/keys/{name}/config", min_decryption_version=2)
    assert versions("payroll") == both
    assert run("keys_rewrap", "--name", "payroll", "--without-vault")["vault_key"] is None
    with vault.sealed():
        assert versions("payroll") == both
    assert AuditEntry.objects.filter(action="encryption_key.rewrap").count() == 3


def test_a_refused_request_creates_no_unprotected_key(vault: VaultServer) -> None:
    for name in ("", "anvil-misspelt"):
        with pytest.raises(CommandError, match="Vault key"):
            run("keys_create", "--name", "payroll", "--vault-key", name)
    deployment.install(replace(deployment.get_deployment(), vault=None))
    with pytest.raises(CommandError, match="ANVIL_VAULT_AUTH"):
        run("keys_create", "--name", "payroll", "--vault-key", vault.new_key())
    assert not EncryptionKey.objects.exists()


def test_a_key_accepts_only_its_own_ciphertexts(vault: VaultServer) -> None:
    name = vault.new_key()
    one, two = (run("keys_create", "--name", each, "--vault-key", name)["key_id"] for each in ("one", "two"))
    rows = EncryptionKeyVersion.objects
    rows.filter(key_id=two).update(sealed_key=rows.get(key_id=one).sealed_key)
    with pytest.raises(VaultUnavailable, match="authentication failed"):
        versions("two")


def test_rest(vault: VaultServer) -> None:
    client, first, second = APIClient(), vault.new_key(), vault.new_key()
    client.force_authenticate(console.super_admin())
    body = {"tenant": "acme", "name": "payroll", "vault_key": first}
    assert client.post("/api/v1/encryption-keys/", body, format="json").json()["vault_key"] == first
    url = "/api/v1/encryption-keys/acme/payroll/"
    assert client.post(f"{url}rotate/").status_code == 200
    assert client.post(f"{url}rewrap/", {"vault_key": second}, format="json").json()["vault_key"] == second
    assert client.post(f"{url}rewrap/").json()["vault_key"] == second
    assert client.post(f"{url}rewrap/", {"vault_key": first, "without_vault": True}, format="json").status_code == 400
    assert client.patch(url, {"vault_key": ""}, format="json").status_code == 400
    with vault.sealed():
        response = client.post(f"{url}rotate/")
        assert (response.status_code, "is sealed" in response.json()["detail"]) == (503, True)
        assert client.patch(url, {"enabled": False}, format="json").status_code == 200
    assert list(versions("payroll")) == ["1", "2"]


@pytest.mark.parametrize("is_operator", [True, False])
def test_only_operators_choose_vault_keys_in_the_console(vault: VaultServer, tenant: Tenant, is_operator: bool) -> None:
    client, first, second = Client(), vault.new_key(), vault.new_key()
    client.force_login(console.super_admin() if is_operator else console.tenant_admin(tenant))
    add = reverse("admin:control_encryptionkey_add")
    assert (b'name="vault_key"' in client.get(add).content) == is_operator
    client.post(add, {"tenant": tenant.pk, "name": "payroll", "vault_key": first})
    key = EncryptionKey.objects.get()
    assert key.vault_key == (first if is_operator else "")
    change = reverse("admin:control_encryptionkey_change", args=[key.pk])
    for name in (second, ""):
        assert client.post(change, {"enabled": "on", "rewrap_with": name}).status_code == 302
        assert (f"Vault key {second}" if is_operator else "Server key") in client.get(change).content.decode()


@pytest.mark.parametrize("url", ["", "postgresql:///unused"])
def test_a_new_deployment_generates_its_server_key(
    vault: VaultServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, url: str
) -> None:
    environ = vault.options(VAULT_TRANSIT_KEY=vault.new_key(), STORAGE_PATH=str(tmp_path / "new"), JWT_SECRET="j" * 20)
    environ |= {"GLOBAL_DATABASE_URL": url, "REGIONAL_DATABASE_URL": url, "ANVIL_SECRET_ENCRYPTION_KEY": ""}
    for variable, value in environ.items():
        monkeypatch.setenv(variable, value)
    with pytest.raises(CommandError, match="There is no server key"):
        run("server_key_wrap")
    printed = run("server_key_wrap", "--generate", "primary")
    assert list(load_options(environ | printed).secret_keys[1]) == ["primary"]
    assert not list(tmp_path.iterdir())
    monkeypatch.setenv("ANVIL_SECRET_ENCRYPTION_KEY", printed["ANVIL_SECRET_ENCRYPTION_KEY"])
    with pytest.raises(CommandError, match="'primary' exists"):
        run("server_key_wrap", "--generate", "primary")
