"""Names where people have names, and fields that do not exist."""

from __future__ import annotations

import pytest
from rest_framework.test import APIClient

from control.services.topology import nodes
from tests.support.console import ORIGIN

pytestmark = pytest.mark.django_db(databases=["default", "regional"])


@pytest.fixture
def app_id(client: APIClient) -> int:
    """Of acme/web."""
    client.post("/api/v1/tenants/", {"name": "acme"}, format="json")
    issued = client.post("/api/v1/apps/", {"tenant": "acme", "name": "web"}, format="json")
    return int(issued.json()["app_id"])


def test_things_of_tenants_are_found_by_name(client: APIClient, app_id: int) -> None:
    assert client.get("/api/v1/apps/acme/web/").json() == client.get(f"/api/v1/apps/{app_id}/").json()
    assert client.get("/api/v1/apps/acme%2Fweb/").json()["id"] == app_id
    assert client.post("/api/v1/apps/acme/web/reset-secret/").json()["app_id"] == app_id
    assert client.get("/api/v1/apps/acme/mobile/").status_code == 404
    assert client.get("/api/v1/apps/web/").status_code == 404
    grant = {"app": "acme/web", "action": "object:read", "resource": "*"}
    made = client.post("/api/v1/grants/", grant, format="json").json()
    assert (made["app"], made["tenant"], made["app_name"]) == (app_id, "acme", "web")
    refused = client.post("/api/v1/grants/", {**grant, "app": "acme/mobile"}, format="json")
    assert (refused.status_code, refused.json()["fields"]) == (400, {"app": ["There is no app 'acme/mobile'."]})


def test_a_keys_name_may_have_slashes(client: APIClient, app_id: int) -> None:
    key = client.post("/api/v1/encryption-keys/", {"tenant": "acme", "name": "pay/roll"}, format="json").json()
    assert client.get("/api/v1/encryption-keys/acme/pay/roll/").json() == key
    assert client.get(f"/api/v1/encryption-keys/{key['id']}/").json() == key
    assert client.post("/api/v1/encryption-keys/acme/pay/roll/rotate/").json()["name"] == "pay/roll"


def test_a_field_that_does_not_exist_is_named(client: APIClient, app_id: int) -> None:
    refused = client.patch("/api/v1/tenants/acme/", {"quota": 5}, format="json")
    assert refused.status_code == 400
    assert refused.json()["fields"]["quota"][0].startswith("Unknown field; choose from bucket_limit, ")
    assert client.post("/api/v1/regions/", {"name": "eu-1", "zone": "a"}, format="json").status_code == 400
    assert client.get("/api/v1/regions/eu-1/").status_code == 404


@pytest.mark.parametrize("path", ["tenants/acme/", "apps/acme/web/", "users/ada/", "buckets/photos-of-acme/"])
def test_what_a_reply_has_may_be_sent_back(path: str, client: APIClient, app_id: int) -> None:
    """As released programs do that read a resource, change it and write it."""
    bucket = {"name": "photos-of-acme", "tenant": "acme", "region": "us-east-1"}
    assert client.post("/api/v1/buckets/", bucket, format="json").status_code == 201
    there = client.get(f"/api/v1/{path}").json()
    answer = client.patch(f"/api/v1/{path}", there, format="json")
    assert (answer.status_code, answer.json()) == (200, there)


@pytest.mark.parametrize(
    ("path", "field", "value", "present"),
    [
        ("buckets/photos-of-acme/", "region", "eu-1", '"us-east-1"'),
        ("buckets/photos-of-acme/", "tenant", "globex", '"acme"'),
        ("buckets/photos-of-acme/", "object_lock", True, "false"),
        ("tenants/acme/", "name", "globex", '"acme"'),
        ("apps/acme/web/", "name", "mobile", '"web"'),
        ("users/ada/", "username", "eve", '"ada"'),
    ],
)
@pytest.mark.usefixtures("app_id")
def test_a_change_that_would_have_no_effect_is_refused(
    path: str, field: str, value: object, present: str, client: APIClient
) -> None:
    bucket = {"name": "photos-of-acme", "tenant": "acme", "region": "us-east-1"}
    client.post("/api/v1/buckets/", bucket, format="json")
    refused = client.patch(f"/api/v1/{path}", {field: value}, format="json")
    assert refused.status_code == 400
    assert refused.json()["fields"] == {field: [f"This request cannot change it from {present}."]}


def test_a_new_weight_can_be_sent_twice(client: APIClient) -> None:
    node = nodes.register_node("node-1", region="us-east-1", origin=ORIGIN)
    nodes.register_store("store-1", node=node, origin=ORIGIN)
    url = "/api/v1/stores/store-1/"
    changed = client.get(url).json() | {"fixed_weight": 2}
    assert [client.patch(url, changed, format="json").json()["weight"] for _ in range(2)] == [2, 2]
    assert client.patch(url, {"weight": 3}, format="json").status_code == 400


def test_outdated_figures_may_be_sent_back(client: APIClient, app_id: int) -> None:
    bucket = {"name": "photos-of-acme", "tenant": "acme", "region": "us-east-1"}
    outdated = client.post("/api/v1/buckets/", bucket, format="json").json() | {"stored_bytes": 7, "generation": 99}
    answer = client.patch("/api/v1/buckets/photos-of-acme/", outdated | {"quota_bytes": 5}, format="json")
    assert (answer.status_code, answer.json()["quota_bytes"]) == (200, 5)


def test_usage_stands_beside_the_quota(client: APIClient, app_id: int) -> None:
    bucket = {"name": "photos-of-acme", "tenant": "acme", "region": "us-east-1"}
    client.post("/api/v1/buckets/", bucket, format="json")
    (listed,) = client.get("/api/v1/buckets/").json()["results"]
    assert (listed["stored_bytes"], listed["stored_versions"], listed["quota_bytes"]) == (0, 0, None)
