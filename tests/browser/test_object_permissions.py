"""What a person may do with objects in the console is what the chosen app may do; a viewer only sees their names."""

from __future__ import annotations

import json
import re
import urllib.error
import urllib.parse
import urllib.request
from functools import partial
from typing import Any

import boto3
import pytest

from tests.browser.test_object_edits import edit
from tests.support.console_person import ConsolePerson
from tests.support.node_process import RunningNode
from tests.support.waiting import wait_until

BUCKET = "permissions"
PAGES = f"control/bucket/objects/{BUCKET}/"


@pytest.fixture(scope="module")
def bucket(node: RunningNode) -> str:
    """With one object."""
    s3 = boto3.client(
        "s3",
        endpoint_url=node.url,
        region_name=node.region,
        aws_access_key_id=node.access_key,
        aws_secret_access_key=node.secret_key,
    )
    s3.create_bucket(Bucket=BUCKET)
    s3.put_object(Bucket=BUCKET, Key="here", Body=b"text")
    return BUCKET


def test_viewer_sees_names_and_no_contents(node: RunningNode, admin: ConsolePerson, bucket: str) -> None:
    password = "correct-horse-battery"
    fields = {"username": "vic", "password": password, "role": "ReadOnlyViewer"}
    assert admin.post("control/adminuser/add/", **fields)[0] == 302
    viewer = ConsolePerson(node, "vic", password)
    status, page = viewer.get(PAGES)
    assert status == 200
    assert "here" in page
    assert "Upload files" not in page
    assert viewer.get(f"{PAGES}download/?key=here")[0] == 403
    assert "not what is in an object" in viewer.get(f"{PAGES}object/?key=here")[1]
    assert viewer.post(f"{PAGES}object/?key=here", action="share", share="3600")[0] == 403
    for path, question in (
        ("upload/", {"step": "begin", "key": "new", "size": 1}),
        ("upload/", {"step": "finish", "key": "here", "upload": "x"}),
        ("delete/", {"keys": ["here"]}),
        ("delete/", {"folder": ""}),
        ("move/", {"step": "apply", "items": [{"key": "here"}], "moves": True, "bucket": BUCKET, "name": "there"}),
        ("zip/check/", {"items": [{"folder": ""}]}),
    ):
        assert viewer.request(PAGES + path, **question)[0] == 403, question
    assert viewer.post(f"{PAGES}zip/", items='[{"folder": ""}]')[0] == 403
    assert viewer.post(f"{PAGES}unfinished/", only='["here", "x"]', sure="yes")[0] == 403
    assert viewer.post(PAGES, name="folder")[0] == 403
    assert viewer.post(f"{PAGES}object/?key=here", action="edit", tag_name="a", tag_value="b")[0] == 403


def test_app_without_a_grant_is_refused_by_the_store(node: RunningNode, admin: ConsolePerson, bucket: str) -> None:
    named = ("--tenant-name", "default", "--app-name", "reader")
    json.loads(node.manage("apps_create", *named, "--format", "json"))
    status, page = admin.get(f"{PAGES}?as=app:reader")
    assert status == 403
    assert "Access Denied" in page
    node.manage("policies_grant", *named, "--action", "bucket:list", "--resource", BUCKET)
    node.manage("policies_grant", *named, "--action", "object:read", "--resource", f"{BUCKET}/*")
    wait_until(lambda: admin.get(f"{PAGES}?as=app:reader")[0] == 200, "the grant is felt")

    _, begun = admin.request(f"{PAGES}upload/?as=app:reader", step="begin", key="new", size=1)
    with pytest.raises(urllib.error.HTTPError, match="403"):
        urllib.request.urlopen(urllib.request.Request(begun["url"], b"x", method="PUT"))
    status, answer = admin.request(f"{PAGES}delete/?as=app:reader", keys=["here"])
    assert status == 403 or answer["refused"] == ["here: Access Denied"]
    assert admin.get(f"{PAGES}object/?key=here")[0] == 200


def test_changes_are_in_the_audit_trail(admin: ConsolePerson, bucket: str) -> None:
    assert admin.request(f"{PAGES}upload/", step="begin", key="audited", size=1)[0] == 200
    assert admin.request(f"{PAGES}delete/", keys=["audited"])[0] == 200
    _, trail = admin.get("control/auditentry/")
    for action in ("object.request_upload", "object.delete"):
        assert action in trail
    assert f"{BUCKET}/audited" in trail


def test_an_upload_is_audited_as_such_only_if_it_arrives(node: RunningNode, admin: ConsolePerson, bucket: str) -> None:
    def actions() -> list[str]:
        return re.findall(r">(object\.\w+)</td>", admin.get("control/auditentry/?q=in-doubt")[1])

    _, begun = admin.request(f"{PAGES}upload/", step="begin", key="in-doubt", size=1)
    assert admin.request(f"{PAGES}upload/", step="stored", key="in-doubt", size=1)[0] == 200
    assert actions() == ["object.request_upload"]
    urllib.request.urlopen(urllib.request.Request(begun["url"], b"x", method="PUT")).close()
    admin.request(f"{PAGES}upload/", step="stored", key="in-doubt", size=1)
    assert actions() == ["object.upload", "object.request_upload"]


def test_folder_tags_and_metadata_are_kept(admin: ConsolePerson, bucket: str) -> None:
    status, url = admin.post(f"{PAGES}?prefix=a/", name="neu <1>")
    assert (status, url.partition("?")[2]) == (302, "prefix=a%2Fneu+%3C1%3E%2F")
    page = f"{PAGES}object/?key=here"
    metadata = {"metadata_name": "place", "metadata_value": "Köln & Kiel", "content-type": "text/x-notes"}
    assert edit(admin, page, **metadata)[0] == 302
    assert edit(admin, page, tag_name="größe", tag_value="a b")[0] == 302
    _, shown = admin.get(page)
    for text in ("Köln &amp; Kiel", "text/x-notes", "größe", "a b"):
        assert f'value="{text}"' in shown
    assert admin.get(f"{PAGES}object/")[0] == 404


def test_every_url_that_writes_is_in_the_audit_trail(node: RunningNode, admin: ConsolePerson, bucket: str) -> None:
    assert admin.request(f"{PAGES}upload/", step="whole", key="by-script")[0] == 200
    assert admin.request(f"{PAGES}upload/", step="finish", key="by-script", upload="x")[0] == 200
    assert admin.request(f"/api/v1/buckets/{BUCKET}/presign/", key="by-script", method="DELETE")[0] == 200
    entries = [
        each for each in json.loads(node.manage("audit_list", "--format", "json")) if "by-script" in each["target"]
    ]
    assert sorted(each["action"] for each in entries) == ["object.presign", *["object.request_upload"] * 2]
    assert {each["actor"] for each in entries} == {f"user:{node.credentials['ANVIL_ADMIN_USER']}"}
    for key in ("", "a\0", "\ud800", "x" * 2000):
        assert admin.request(f"{PAGES}upload/", step="whole", key=key)[0] == 400


def test_a_file_may_be_as_large_as_an_object(admin: ConsolePerson, bucket: str) -> None:
    largest = 10_000 * (5 << 30)
    status, begun = admin.request(f"{PAGES}upload/", step="begin", key="huge", size=largest)
    assert (status, begun["part_bytes"]) == (200, 5 << 30)
    status, refused = admin.request(f"{PAGES}upload/", step="begin", key="huge", size=largest + 1)
    assert (status, "48.8 TiB" in refused["error"]) == (400, True)


@pytest.mark.parametrize("value", ["=?utf-8?b?a?=", "=?utf-7?q?+2AA-?=", "=?UTF-8?B?AA==?="])
def test_metadata_that_only_looks_encoded_is_shown_as_it_is(
    admin: ConsolePerson, s3: Any, bucket: str, value: str
) -> None:
    s3.put_object(Bucket=bucket, Key="odd", Metadata={"m": value})
    status, page = admin.get(f"{PAGES}object/?key=odd")
    assert (status, f'value="{value}"' in page) == (200, True)


def test_the_end_of_a_restore_is_shown_as_a_time(admin: ConsolePerson, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="cold", StorageClass="GLACIER")
    s3.restore_object(Bucket=bucket, Key="cold", RestoreRequest={"Days": 1})
    assert re.search(r"Restore</dt>\s*<dd>until \d{4}-\d\d-\d\d ", admin.get(f"{PAGES}object/?key=cold")[1])


def test_saving_and_restoring_keep_acls_and_links(node: RunningNode, admin: ConsolePerson, s3: Any) -> None:
    name = "kept"
    s3.create_bucket(Bucket=name)
    s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
    page = f"control/bucket/objects/{name}/object/?key="
    first = s3.put_object(Bucket=name, Key="public", Body=b"text", ACL="public-read")["VersionId"]
    grants = s3.get_object_acl(Bucket=name, Key="public")["Grants"]
    for send, change in (
        (partial(edit, admin), {"content-type": "text/x-new", "metadata_name": ""}),
        (admin.post, {"action": "restore", "version": first}),
    ):
        send(f"{page}public", **change)
        assert s3.get_object_acl(Bucket=name, Key="public")["Grants"] == grants
    assert len(s3.list_object_versions(Bucket=name, Prefix="public")["Versions"]) == 3

    link = s3.put_object(Bucket=name, Key="link", Metadata={"anvil-link": "public"})["VersionId"]
    shown = edit(admin, f"{page}link", metadata_name="a", metadata_value="b")[1]
    assert "This is a link. Change the metadata of its target, public." in shown
    assert "metadata_name" not in shown
    admin.post(f"{page}link", action="restore", version=link)
    assert [each["Size"] for each in s3.list_object_versions(Bucket=name, Prefix="link")["Versions"]] == [0, 0]
    assert s3.get_object(Bucket=name, Key="link")["Body"].read() == b"text"

    s3.put_object(Bucket=name, Key="private", Body=b"text", Metadata={"anvil-link": "is only metadata here"})
    node.manage("buckets_set_public_access", "--bucket", name, "--allow", "true")
    wait_until(lambda: len(s3.get_object_acl(Bucket=name, Key="private")["Grants"]) == 2, "the bucket is public")
    edit(admin, f"{page}private", metadata_name="a", metadata_value="b")
    assert s3.head_object(Bucket=name, Key="private")["Metadata"] == {"a": "b"}
    node.manage("buckets_set_public_access", "--bucket", name, "--allow", "false")
    wait_until(lambda: len(s3.get_object_acl(Bucket=name, Key="private")["Grants"]) == 1, "the object is private")
