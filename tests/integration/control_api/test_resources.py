"""What an administrator's program sees of `/api/v1/`."""

from __future__ import annotations

import pytest
from rest_framework.test import APIClient

from control.models import AuditEntry, Bucket, Credential

pytestmark = pytest.mark.django_db(databases=["default", "regional"])


def made(client: APIClient, path: str, **fields: object) -> dict[str, object]:
    response = client.post(f"/api/v1/{path}/", fields, format="json")
    assert response.status_code == 201, response.content
    return response.json()


def test_tenant_is_made_changed_and_deleted(client: APIClient) -> None:
    tenant = made(client, "tenants", name="acme")
    assert tenant["enabled"] is True
    changed = client.patch("/api/v1/tenants/acme/", {"enabled": False, "bucket_limit": 3}, format="json")
    assert changed.status_code == 200
    assert (changed.json()["enabled"], changed.json()["bucket_limit"]) == (False, 3)
    assert client.delete("/api/v1/tenants/acme/").status_code == 204
    assert client.get("/api/v1/tenants/acme/").status_code == 404


def test_name_of_a_tenant_cannot_be_changed(client: APIClient) -> None:
    made(client, "tenants", name="acme")
    assert client.patch("/api/v1/tenants/acme/", {"name": "other"}, format="json").status_code == 400
    assert [row["name"] for row in client.get("/api/v1/tenants/").json()["results"]] == ["acme"]


def test_app_shows_its_secret_once(client: APIClient) -> None:
    made(client, "tenants", name="acme")
    issued = made(client, "apps", tenant="acme", name="web")
    assert set(issued) == {"app_id", "client_id", "client_secret"}
    listing = client.get("/api/v1/credentials/").content.decode()
    assert str(issued["client_id"]) in listing
    assert str(issued["client_secret"]) not in listing
    row = Credential.objects.get(access_key=issued["client_id"])
    assert str(issued["client_secret"]).encode() not in bytes(row.sealed_secret)
    for entry in AuditEntry.objects.all():
        assert str(issued["client_secret"]) not in str((entry.before, entry.after))


def test_reset_secret_gives_a_new_one_under_the_same_id(client: APIClient) -> None:
    made(client, "tenants", name="acme")
    issued = made(client, "apps", tenant="acme", name="web")
    again = client.post(f"/api/v1/apps/{issued['app_id']}/reset-secret/")
    assert again.status_code == 200
    assert again.json()["client_id"] == issued["client_id"]
    assert again.json()["client_secret"] != issued["client_secret"]


def test_credential_is_issued_disabled_and_deleted(client: APIClient) -> None:
    made(client, "tenants", name="acme")
    app_id = made(client, "apps", tenant="acme", name="web")["app_id"]
    second = made(client, "credentials", app=app_id)["client_id"]
    off = client.patch(f"/api/v1/credentials/{second}/", {"enabled": False}, format="json")
    assert off.json()["enabled"] is False
    assert client.delete(f"/api/v1/credentials/{second}/").status_code == 204
    assert client.get(f"/api/v1/credentials/?app={app_id}").json()["results"][0]["access_key"] != second


def test_encryption_key_is_rotated_disabled_and_deleted(client: APIClient) -> None:
    made(client, "tenants", name="acme")
    key = made(client, "encryption-keys", tenant="acme", name="payroll")
    url = f"/api/v1/encryption-keys/{key['id']}/"
    assert client.post(f"{url}rotate/").json()["name"] == "payroll"
    assert client.delete(url).status_code == 409
    assert client.patch(url, {"enabled": False}, format="json").json()["enabled"] is False
    assert client.delete(url).status_code == 204
    assert client.get("/api/v1/encryption-keys/?tenant=acme").json()["results"] == []


def test_policy_is_granted_listed_and_revoked(client: APIClient) -> None:
    made(client, "tenants", name="acme")
    app_id = made(client, "apps", tenant="acme", name="web")["app_id"]
    grant = made(client, "grants", app=app_id, action="object:read", resource="photos/*")
    assert made(client, "grants", app=app_id, action="object:read", resource="photos/*")["id"] == grant["id"]
    assert client.get("/api/v1/grants/?tenant=acme").json()["results"][0]["action"] == "object:read"
    assert client.delete(f"/api/v1/grants/{grant['id']}/").status_code == 204
    assert client.get("/api/v1/grants/").json()["results"] == []


def test_unknown_action_is_refused_with_its_name(client: APIClient) -> None:
    made(client, "tenants", name="acme")
    app_id = made(client, "apps", tenant="acme", name="web")["app_id"]
    response = client.post("/api/v1/grants/", {"app": app_id, "action": "object:fly", "resource": "*"}, format="json")
    assert response.status_code == 400
    assert "object:fly" in response.json()["detail"]


def test_bucket_is_made_opened_and_deleted_in_both_databases(client: APIClient) -> None:
    from dataplane.metadata.models import BucketStateRow

    made(client, "tenants", name="acme")
    bucket = made(client, "buckets", name="photos-of-acme", tenant="acme", region="us-east-1")
    assert bucket["state"] == "ready"
    assert BucketStateRow.objects.using("regional").get(bucket_id=bucket["id"]).deleted is False
    opened = client.patch("/api/v1/buckets/photos-of-acme/", {"public_read": True}, format="json")
    assert opened.json()["public_read"] is True
    assert opened.json()["relations"] is False
    opened = client.patch("/api/v1/buckets/photos-of-acme/", {"relations": True}, format="json")
    assert (opened.json()["public_read"], opened.json()["relations"]) == (True, True)
    assert client.delete("/api/v1/buckets/photos-of-acme/").status_code == 204
    assert BucketStateRow.objects.using("regional").get(bucket_id=bucket["id"]).deleted is True
    assert not Bucket.objects.filter(name="photos-of-acme").exists()


def test_regions_and_users(client: APIClient) -> None:
    made(client, "regions", name="eu-west-1")
    assert [row["name"] for row in client.get("/api/v1/regions/").json()["results"]] == ["us-east-1", "eu-west-1"]
    assert client.delete("/api/v1/regions/eu-west-1/").status_code == 204
    user = made(client, "users", username="bob", password="long-enough-phrase", role="ReadOnlyViewer")
    assert "password" not in user
    assert client.patch("/api/v1/users/bob/", {"role": "SuperAdmin"}, format="json").json()["role"] == "SuperAdmin"
    new = client.post("/api/v1/users/bob/set-password/", {"password": "another-long-phrase"}, format="json")
    assert new.status_code == 204
    assert client.delete("/api/v1/users/bob/").status_code == 204


def test_listings_are_paged_by_cursor(client: APIClient) -> None:
    for number in range(5):
        made(client, "tenants", name=f"tenant-{number}")
    first = client.get("/api/v1/tenants/?page_size=2").json()
    assert [row["name"] for row in first["results"]] == ["tenant-0", "tenant-1"]
    second = client.get(first["next"]).json()
    assert [row["name"] for row in second["results"]] == ["tenant-2", "tenant-3"]


def test_every_write_leaves_an_audit_row_with_actor_reason_and_request_id(client: APIClient) -> None:
    client.post(
        "/api/v1/tenants/",
        {"name": "acme"},
        format="json",
        headers={"X-Anvil-Reason": "ticket 42", "X-Request-Id": "abc-1"},
    )
    entry = client.get("/api/v1/audit/?action=tenant.create").json()["results"][0]
    assert entry["actor"] == "user:ada"
    assert entry["reason"] == "ticket 42"
    assert entry["request_id"] == "abc-1"
    assert entry["after"]["name"] == "acme"


def test_a_time_in_a_filter_may_have_any_zone(client: APIClient) -> None:
    made(client, "tenants", name="acme")
    assert client.get("/api/v1/audit/?created_at__gte=2012-09-26T08:57:53-18:07").json()["results"]
    assert not client.get("/api/v1/audit/?created_at__lt=2012-09-26T08:57:53-18:07").json()["results"]
    assert client.get("/api/v1/audit/?created_at__lt=9999-12-31T23:00:00-05:00").status_code == 400


@pytest.mark.parametrize(
    ("query", "said"),
    [
        ("tennant=acme", "choose from cursor, enabled, name, name__startswith, page_size, tenant"),
        ("enabled=no", "'no' is neither true nor false"),
    ],
)
def test_a_filter_that_is_not_understood_does_not_answer_with_everything(
    client: APIClient, query: str, said: str
) -> None:
    for tenant in ("acme", "globex"):
        made(client, "tenants", name=tenant)
        made(client, "apps", tenant=tenant, name="web")
    refused = client.get(f"/api/v1/apps/?{query}")
    assert refused.status_code == 400
    assert said in refused.content.decode()
    assert [app["tenant"] for app in client.get("/api/v1/apps/?tenant=acme&enabled=true").json()["results"]] == ["acme"]


def test_a_forgotten_slash_loses_nothing(client: APIClient) -> None:
    answer = client.post("/api/v1/tenants", {"name": "acme"}, format="json", follow=True)
    assert answer.redirect_chain == [("/api/v1/tenants/", 308)]
    assert answer.json()["name"] == "acme"


@pytest.mark.parametrize("path", ["", "nothing/", "tenants/acme/more/"])
def test_paths_that_lead_nowhere_are_problems_too(client: APIClient, path: str) -> None:
    answer = client.get(f"/api/v1/{path}")
    assert (answer.status_code, answer["content-type"]) == (404, "application/problem+json")
    assert f"/api/v1/{path}" in answer.json()["detail"]


def test_webhook_shows_its_secret_once(client: APIClient) -> None:
    made(client, "tenants", name="acme")
    issued = made(client, "webhooks", tenant="acme", name="hook", url="https://example.com/events")
    assert set(issued) == {"id", "secret"}
    path = f"/api/v1/webhooks/{issued['id']}/"
    with_token = client.patch(path, {"credential": "bearer-token"}, format="json").json()
    assert with_token["has_credential"]
    assert "bearer-token" not in str(with_token)
    moved = {"url": "http://10.0.0.1/", "enabled": False}
    assert client.patch(path, moved, format="json").status_code == 400
    changed = client.patch(path, moved | {"credential": "new-token"}, format="json").json()
    assert (changed["name"], changed["url"], changed["enabled"]) == ("hook", "http://10.0.0.1/", False)
    assert [client.patch(path, {"paused": to}, format="json").json()["paused"] for to in (True, False)] == [True, False]
    refused = client.patch(path, {"url": "ftp://10.0.0.1/"}, format="json")
    assert (refused.status_code, "http://" in refused.json()["detail"]) == (400, True)
    assert client.post(f"{path}reset-secret/").json()["secret"] != issued["secret"]
    assert str(issued["secret"]) not in client.get("/api/v1/webhooks/?tenant=acme").content.decode()
    assert client.delete(path).status_code == 204


def test_remotes_never_show_their_secret(client: APIClient) -> None:
    made(client, "tenants", name="acme")
    keys = {"access_key": "AK", "secret_key": "s3cr3t"}
    remote = made(client, "remotes", tenant="acme", name="offsite", url="http://127.0.0.1:9", **keys)
    assert (remote["region"], "secret_key" in remote) == ("us-east-1", False)
    path = "/api/v1/remotes/acme/offsite/"
    changed = client.patch(path, {"region": "eu", "secret_key": "other"}, format="json").json()
    assert (changed["region"], changed["access_key"], "secret_key" in changed) == ("eu", "AK", False)
    assert [client.patch(path, {"paused": to}, format="json").json()["paused"] for to in (True, False)] == [True, False]
    tested = client.post(f"{path}run-test/")
    assert (tested.status_code, "does not answer" in tested.json()["detail"]) == (409, True)
    assert client.get(path).json()["health"]["state"] == "failing"
    assert client.patch(path, {"url": "s3.example.com"}, format="json").status_code == 400
    assert client.delete(path).status_code == 204


def test_a_policy_with_a_misspelt_action_is_refused(client: APIClient) -> None:
    made(client, "tenants", name="acme")
    made(client, "iam/users", tenant="acme", name="web")
    statement = {"Effect": "Deny", "Action": "s3:DeleteObjects", "Resource": "*"}
    policy = {"name": "keep", "document": {"Version": "2012-10-17", "Statement": [statement]}}
    for path, body in (("policies", policy | {"tenant": "acme"}), ("users/acme/web/put-inline-policy", policy)):
        refused = client.post(f"/api/v1/iam/{path}/", body, format="json")
        assert (refused.status_code, "Did you mean s3:DeleteObject?" in refused.json()["detail"]) == (400, True)


def test_quotas_and_rates_are_fields_that_change_together_or_not_at_all(client: APIClient) -> None:
    made(client, "tenants", name="acme")
    url = "/api/v1/tenants/acme/"
    changed = client.patch(url, {"quota_bytes": 5000, "requests_per_second": 7}, format="json").json()
    assert (changed["quota_bytes"], changed["quota_objects"], changed["requests_per_second"]) == (5000, None, 7)
    refused = client.patch(url, {"quota_bytes": None, "requests_per_second": 0}, format="json")
    assert refused.status_code == 400
    assert client.get(url).json()["quota_bytes"] == 5000
    made(client, "buckets", name="photos-of-acme", tenant="acme", region="us-east-1")
    url = "/api/v1/buckets/photos-of-acme/"
    assert client.patch(url, {"quota_objects": 3}, format="json").json()["quota_objects"] == 3
    assert client.patch(url, {"quota_objects": None}, format="json").json()["quota_objects"] is None
    refused = client.patch(url, {"quota_objects": 4, "profile": "4+2"}, format="json")
    assert (refused.status_code, "needs 6 nodes" in refused.json()["detail"]) == (400, True)
    shown = client.patch(url, {"profile": ""}, format="json").json()
    assert (shown["profile"], shown["quota_objects"]) == ("", None)
    assert client.patch(url, {"compression": "gzip"}, format="json").status_code == 400
    shown = client.patch(url, {"compression": "on"}, format="json").json()
    assert (shown["compression"], shown["saved_bytes"]) == ("on", 0)


def test_a_credential_can_be_created_disabled(client: APIClient) -> None:
    made(client, "tenants", name="acme")
    app = made(client, "apps", tenant="acme", name="web")["app_id"]
    keys = [made(client, "credentials", app=app, **fields)["client_id"] for fields in ({}, {"enabled": False})]
    assert [client.get(f"/api/v1/credentials/{key}/").json()["enabled"] for key in keys] == [True, False]
