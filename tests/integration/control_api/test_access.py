"""Who may use the REST API, and how it refuses."""

from __future__ import annotations

from unittest.mock import Mock

import pytest
from django.db import OperationalError
from django.test import Client
from rest_framework.test import APIClient

from control.api.urls import router
from control.api.v1.cluster import ClusterView
from control.models import AdminUser
from control.services.accounts import admin_users
from tests.support.console import ORIGIN, PASSWORD

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

LISTINGS = sorted(prefix for prefix, _, _ in router.registry)
SUPER_ADMINS_ONLY = {"logs"}
"""Names of all tenants stand there."""
FOR_VIEWERS = [resource for resource in LISTINGS if resource not in SUPER_ADMINS_ONLY]


@pytest.mark.parametrize("resource", LISTINGS)
def test_nothing_is_shown_to_a_stranger(resource: str) -> None:
    response = APIClient().get(f"/api/v1/{resource}/")
    assert response.status_code == 401
    assert response["Content-Type"] == "application/problem+json"
    assert "WWW-Authenticate" in response


@pytest.mark.parametrize("resource", FOR_VIEWERS)
def test_viewer_may_look(resource: str, viewer_client: APIClient) -> None:
    assert viewer_client.get(f"/api/v1/{resource}/").status_code == 200


@pytest.mark.parametrize("resource", sorted(SUPER_ADMINS_ONLY))
def test_viewer_may_not_see_names_of_all_tenants(resource: str, viewer_client: APIClient) -> None:
    response = viewer_client.get(f"/api/v1/{resource}/")
    assert response.status_code == 403
    assert "SuperAdmin" in response.json()["detail"]


@pytest.mark.parametrize("resource", [resource for resource in FOR_VIEWERS if resource != "tokens"])
def test_viewer_may_change_nothing(resource: str, viewer_client: APIClient) -> None:
    response = viewer_client.post(f"/api/v1/{resource}/", {"name": "acme"}, format="json")
    assert response.status_code == 403
    assert "ReadOnlyViewer" in response.json()["detail"]


def test_token_signs_in_and_ends_with_its_user(admin: AdminUser, viewer: AdminUser) -> None:
    given = APIClient().post("/api/v1/token/", {"username": "vic", "password": PASSWORD}, format="json")
    assert given.status_code == 200
    client = APIClient(headers={"Authorization": f"Token {given.json()['token']}"})
    assert client.get("/api/v1/tenants/").status_code == 200
    admin_users.update(viewer, is_active=False, origin=ORIGIN)
    assert client.get("/api/v1/tenants/").status_code == 401


def test_a_new_password_ends_the_token(client: APIClient, viewer: AdminUser) -> None:
    """By whatever way it is set: for the user through the API, or by the user in the console."""
    password = PASSWORD
    for number, way in enumerate(("api", "console")):
        given = APIClient().post("/api/v1/token/", {"username": "vic", "password": password}, format="json")
        holder = APIClient(headers={"Authorization": f"Token {given.json()['token']}"})
        assert holder.get("/api/v1/tenants/").status_code == 200
        old, password = password, f"another good password {number}"
        if way == "api":
            changed = client.post("/api/v1/users/vic/set-password/", {"password": password}, format="json")
            assert changed.status_code == 204
        else:
            browser = Client()
            assert browser.login(username="vic", password=old)
            fields = {"old_password": old, "new_password1": password, "new_password2": password}
            assert browser.post("/admin/password_change/", fields).status_code == 302
        assert holder.get("/api/v1/tenants/").status_code == 401


def test_taken_name_is_a_conflict_with_a_stable_type(client: APIClient) -> None:
    client.post("/api/v1/tenants/", {"name": "acme"}, format="json")
    response = client.post("/api/v1/tenants/", {"name": "acme"}, format="json")
    assert response.status_code == 409
    problem = response.json()
    assert problem["type"] == "urn:anvil:problem:already-exists"
    assert "acme" in problem["detail"]
    assert problem["request_id"] == response["X-Request-Id"]


def test_missing_field_is_named(client: APIClient) -> None:
    response = client.post("/api/v1/tenants/", {}, format="json")
    assert response.status_code == 400
    assert list(response.json()["fields"]) == ["name"]


def test_last_super_admin_stays(client: APIClient) -> None:
    assert client.delete("/api/v1/users/ada/").status_code == 400
    assert client.get("/api/v1/users/ada/").status_code == 200


def test_schema_is_served_to_those_signed_in(client: APIClient) -> None:
    response = client.get("/api/v1/schema/")
    assert response.status_code == 200
    assert b"/api/v1/buckets/{name}/" in response.content
    assert client.get("/api/v1/docs/").status_code == 200


@pytest.mark.parametrize(
    ("error", "status", "kind"),
    [(KeyError("secret"), 500, "internal-error"), (OperationalError("secret"), 503, "unavailable")],
)
def test_unexpected_error_is_a_problem_that_tells_nothing_of_its_cause(
    error: Exception, status: int, kind: str, viewer_client: APIClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(ClusterView, "get", Mock(side_effect=error))
    viewer_client.raise_request_exception = False
    response = viewer_client.get("/api/v1/cluster/")
    assert (response.status_code, response["Content-Type"]) == (status, "application/problem+json")
    assert response.json()["type"] == f"urn:anvil:problem:{kind}"
    assert response.json()["request_id"] == response["X-Request-Id"]
    assert b"secret" not in response.content
