"""An administrator opens the bucket of a tenant whose apps may do nothing, within the bucket's policy."""

from __future__ import annotations

import json
import urllib.error
import urllib.request
from typing import Any

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver

from tests.browser.test_console import admin_url, await_text
from tests.browser.test_objects import await_names, folder
from tests.support.console_person import ConsolePerson
from tests.support.node_process import RunningNode
from tests.support.waiting import wait_until

PASSWORD = "correct-horse-battery"


def new_tenant(admin: ConsolePerson, node: RunningNode, name: str) -> None:
    """Create a tenant with a bucket of the same name, and no app."""
    assert admin.request("/api/v1/tenants/", name=name)[0] == 201
    new_bucket(admin, node, name, name)


def new_bucket(admin: ConsolePerson, node: RunningNode, tenant: str, name: str) -> None:
    status, answer = admin.request("/api/v1/buckets/", name=name, tenant=tenant, region=node.region)
    assert status == 201, answer


def send(admin: ConsolePerson, bucket: str, method: str, path: str, body: bytes | None = None) -> bytes:
    """Send an S3 request for an object with a URL that the REST API signs."""
    status, signed = admin.request(f"/api/v1/buckets/{bucket}/presign/", key=path, method=method)
    assert status == 200, signed
    with urllib.request.urlopen(urllib.request.Request(signed["url"], body, method=method)) as reply:
        return bytes(reply.read())


def save_setting(admin: ConsolePerson, bucket: str, tab: str, document: str) -> None:
    page = f"control/bucket/settings/{bucket}/{tab}/"
    seen = admin.get(page)[1].partition('name="seen" value="')[2].partition('"')[0]
    status, text = admin.post(page, seen=seen, document=document, sure="yes")
    assert status == 302, text


def openings(admin: ConsolePerson, bucket: str) -> list[str]:
    entries = json.loads(admin.get("/api/v1/audit/?action=bucket.open_as_administrator")[1])["results"]
    return [entry["actor"] for entry in entries if entry["target"] == bucket]


def test_a_new_tenants_bucket_opens_whatever_its_apps_may_do(
    console: WebDriver, admin: ConsolePerson, node: RunningNode, tmp_path: Any
) -> None:
    name = f"new-{console.execute_script('return innerWidth')}"
    new_tenant(admin, node, name)
    (tmp_path / "file.txt").write_text("text")
    folder(console, name)
    console.find_element(By.ID, "files").send_keys(str(tmp_path / "file.txt"))
    await_names(console, ["file.txt"])
    assert admin.request("/api/v1/apps/", name="aaa", tenant=name)[0] == 201
    console.refresh()
    await_names(console, ["file.txt"])
    console.get(admin_url(console, f"control/bucket/settings/{name}/encryption/"))
    await_text(console, "Encryption settings")
    assert admin.get(f"control/bucket/objects/{name}/?as=app:aaa")[0] == 403
    assert openings(admin, name) == [f"user:{node.credentials['ANVIL_ADMIN_USER']}"]


def test_roles_tenants_and_denies_limit_an_administrator(admin: ConsolePerson, node: RunningNode, bucket: str) -> None:
    name, pages = "guarded", "control/bucket/objects/guarded/"
    new_tenant(admin, node, name)
    send(admin, name, "PUT", "secret", b"text")
    people = {}
    for role, tenant in (("TenantAdmin", name), ("ReadOnlyViewer", None)):
        fields = {"username": role.lower(), "password": PASSWORD, "role": role, "tenant": tenant}
        assert admin.request("/api/v1/users/", **fields)[0] == 201
        people[role] = ConsolePerson(node, role.lower(), PASSWORD)
    owner, viewer = people.values()
    assert owner.get(f"{pages}download/?key=secret")[0] == 302
    assert owner.get(f"control/bucket/objects/{bucket}/?as=administrator")[0] == 404
    assert (viewer.get(pages)[0], viewer.get(f"{pages}download/?key=secret")[0]) == (200, 403)
    assert len(openings(admin, name)) == 3

    everyone_else = {"NotPrincipal": {"AWS": f"arn:aws:iam::{name}:user/administrator"}}
    denial = {"Effect": "Deny", **everyone_else, "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{name}/*"}
    save_setting(admin, name, "policy", json.dumps({"Version": "2012-10-17", "Statement": [denial]}))
    wait_until(lambda: admin.get(f"{pages}download/?key=secret")[0] == 403, "the Deny applies")
    with pytest.raises(urllib.error.HTTPError, match="403"):
        send(admin, name, "GET", "secret")


def test_looking_into_the_destination_of_a_copy_is_audited(admin: ConsolePerson, node: RunningNode) -> None:
    source, target = "copied", "copied-to"
    new_tenant(admin, node, source)
    new_bucket(admin, node, source, target)
    request = {"step": "plan", "items": [{"key": "guess"}], "moves": False, "bucket": target, "name": "guess"}
    assert openings(admin, target) == []
    assert admin.request(f"control/bucket/objects/{source}/move/", **request)[0] == 200
    assert len(openings(admin, target)) == 1


def test_a_replication_rule_of_an_administrator_runs(admin: ConsolePerson, node: RunningNode) -> None:
    source, target = "mirrored", "mirrored-copy"
    new_tenant(admin, node, source)
    new_bucket(admin, node, source, target)
    for name in (source, target):
        save_setting(admin, name, "versioning", '{"Status": "Enabled"}')
    rule = {"Status": "Enabled", "Prefix": "", "Destination": {"Bucket": f"arn:aws:s3:::{target}"}}
    save_setting(admin, source, "replication", json.dumps({"Role": "", "Rules": [rule]}))
    send(admin, source, "PUT", "replicated-file", b"text")
    wait_until(lambda: "replicated-file" in admin.get(f"control/bucket/objects/{target}/")[1], "the replica arrives")
