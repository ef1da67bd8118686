"""Keys that certify PersonalDB entries: public for everybody, new and revoked ones for a super admin."""

from __future__ import annotations

import base64

import pytest
from rest_framework.test import APIClient

from anvil.personaldb.format.entries import key_name
from control.deployment import Deployment
from control.models import AuditEntry
from dataplane.metadata.models import PersonalDbKeyRow

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

URL = "/api/v1/personaldb/keys/"


def test_anybody_gets_the_public_keys(client: APIClient) -> None:
    made = client.post(URL).json()
    [key] = APIClient().get(URL).json()
    assert key == made
    assert key["revoked"] is None
    assert key_name(base64.b64decode(key["public_key"])) == key["name"]


def test_only_a_super_admin_changes_them(viewer_client: APIClient) -> None:
    assert APIClient().post(URL).status_code == 401
    assert viewer_client.post(URL).status_code == 403
    assert viewer_client.post(f"{URL}x/revoke/").status_code == 403


def test_a_revoked_key_is_replaced(client: APIClient, installed: Deployment) -> None:
    stolen = client.post(URL).json()["name"]
    for _ in range(2):
        assert client.post(f"{URL}{stolen}/revoke/").json()["revoked"]
    first, second = client.get(URL).json()
    assert (first["name"], second["revoked"]) == (stolen, None)
    row = PersonalDbKeyRow.objects.get(name=second["name"])
    context = f"personaldb key:{row.name}"
    assert len(installed.key_ring.open(row.server_key_id, bytes(row.sealed_key), context)) == 32
    actions = list(AuditEntry.objects.order_by("id").values_list("action", flat=True))
    assert actions[-3:] == ["personaldb_key.create", "personaldb_key.create", "personaldb_key.revoke"]
    assert client.post(f"{URL}nothing/revoke/").status_code == 404
