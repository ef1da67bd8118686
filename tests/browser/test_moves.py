"""A person renames, copies and moves objects. Nothing is replaced unasked, and nothing is lost on the way."""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from contextlib import closing
from http.client import HTTPConnection
from typing import Any

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver

from control.object_access.client import BucketClient, GatewayError
from control.object_access.move_steps import KEYS_PER_STEP
from control.object_access.object_moves import ObjectMover, PartialCopy, Side, SourceKept
from control.object_access.signing import SigningKey
from control.store_access import StoreAccess, StoreRequest, StoreResponse, StoreTimeout
from tests.browser.test_console import await_text, broken_rules
from tests.browser.test_object_edits import set_versioning, tags_of
from tests.browser.test_objects import await_names, click, folder
from tests.support.console_person import ConsolePerson
from tests.support.node_process import RunningNode

PART = 5 * 1024 * 1024


def fill(s3: Any, bucket: str, contents: dict[str, str]) -> None:
    for key, text in contents.items():
        s3.put_object(Bucket=bucket, Key=key, Body=text.encode())


def contents(s3: Any, bucket: str) -> dict[str, str]:
    keys = [each["Key"] for each in s3.list_objects_v2(Bucket=bucket).get("Contents", ())]
    return {key: s3.get_object(Bucket=bucket, Key=key)["Body"].read().decode() for key in keys}


def set_quota(node: RunningNode, bucket: str, size: int) -> None:
    node.manage("buckets_set_quota", "--bucket", bucket, "--bytes", str(size))


def access_page(admin: ConsolePerson, bucket: str) -> str:
    page = admin.get(f"control/bucket/objects/{bucket}/")[1]
    return str(re.findall(r'href="([^"]+)"[^>]*>Give access', page)[0])


def start(console: WebDriver, **fields: str) -> None:
    for name, text in fields.items():
        field = console.find_element(By.ID, f"move-{name}")
        field.clear()
        field.send_keys(text)
    click(console, "#move-start")


def step(admin: ConsolePerson, source: str, key: str, **request: Any) -> Any:
    """Move one object or folder, and return the answer."""
    item = {"folder" if key.endswith("/") else "key": key}
    defaults = {"step": "apply", "items": [item], "moves": True, "bucket": source}
    return admin.request(f"control/bucket/objects/{source}/move/", **defaults | request)[1]


@pytest.fixture
def plain(s3: Any, bucket: str) -> str:
    """A second bucket, without versioning."""
    s3.create_bucket(Bucket=f"{bucket}-plain")
    return f"{bucket}-plain"


@pytest.mark.parametrize("browser", ["desktop"], indirect=True)
@pytest.mark.parametrize("kind", ["bucket", "plain"])
def test_a_renamed_folder_keeps_what_its_objects_had(
    console: WebDriver, s3: Any, request: pytest.FixtureRequest, kind: str
) -> None:
    name = request.getfixturevalue(kind)
    attributes = {"ContentType": "text/x-notes", "Metadata": {"by": "ann"}, "StorageClass": "STANDARD_IA"}
    s3.put_object(Bucket=name, Key="old/a+b ü", Body=b"text", Tagging="team=blue", ACL="public-read", **attributes)
    grants = s3.get_object_acl(Bucket=name, Key="old/a+b ü")["Grants"]
    fill(s3, name, {"old/": "", "old/empty/": "", "older": "stays"})
    s3.put_object(Bucket=name, Key="old/link", Metadata={"anvil-link": "older"})
    folder(console, name)
    click(console, "[aria-label='Rename old/']")
    start(console, name="..")
    await_text(console, "“..” cannot be used.")
    start(console, name="new")
    await_text(console, "Finished: 4 of 4 objects renamed.")
    await_names(console, ["new/", "older"])
    moved = {"new/": "", "new/a+b ü": "text", "new/empty/": "", "new/link": "stays"}
    assert contents(s3, name) == moved | {"older": "stays"}
    assert s3.list_objects_v2(Bucket=name, Prefix="new/link")["Contents"][0]["Size"] == 0
    assert attributes.items() <= s3.head_object(Bucket=name, Key="new/a+b ü").items()
    assert tags_of(s3, name, "new/a+b ü") == {"team": "blue"}
    assert s3.get_object_acl(Bucket=name, Key="new/a+b ü")["Grants"] == grants


def test_existing_objects_are_named_and_then_skipped_or_replaced(
    console: WebDriver, admin: ConsolePerson, s3: Any, bucket: str, plain: str
) -> None:
    fill(s3, bucket, {"a": "new", "b": "new", "c": "new"})
    fill(s3, plain, {"in/a": "old", "in/b": "old"})
    folder(console, bucket)
    click(console, "#select-all")
    click(console, "#copy-selected")
    start(console, bucket=plain, folder="in")
    await_text(console, "2 objects with the same name are there already. Replacing cannot be undone.")
    assert console.find_element(By.ID, "move-conflicts").text == "in/a\nin/b"
    assert not broken_rules(console)
    click(console, "#move-start")
    await_text(console, "Finished: 1 of 3 objects copied, 2 skipped.")
    assert contents(s3, plain) == {"in/a": "old", "in/b": "old", "in/c": "new"}

    folder(console, bucket)
    click(console, "#select-all")
    click(console, "#move-selected")
    start(console, bucket=plain, folder="in/")
    await_text(console, "3 objects with the same name")
    fill(s3, plain, {"in/b": "written after the question"})
    click(console, "#move-replace")
    await_text(console, "Finished: 2 of 3 objects moved, 1 failed.")
    await_text(console, "b: Another object has appeared or changed under the new name")
    assert contents(s3, plain) == {"in/a": "new", "in/b": "written after the question", "in/c": "new"}
    assert contents(s3, bucket) == {"b": "new"}
    entry = json.loads(admin.get("/api/v1/audit/?action=object.move")[1])["results"][0]["after"]
    assert (entry["keys"], entry["to"], entry["replaced"]) == (["a", "c"], f"{plain}/in/", ["in/a", "in/c"])


@pytest.mark.long
@pytest.mark.parametrize("browser", ["desktop"], indirect=True)
def test_answers_reach_every_step(console: WebDriver, admin: ConsolePerson, s3: Any, plain: str) -> None:
    count = KEYS_PER_STEP + 10
    for place in ("from", "to"):
        fill(s3, plain, {f"{place}/{'ｚ😀'[number % 2]}{number}": place for number in range(count)})
    folder(console, plain)
    click(console, "[aria-label='Rename from/']")
    start(console, name="to")
    click(console, "#move-replace")
    await_text(console, f"Finished: {count} of {count} objects renamed.")
    assert [each["Size"] for each in s3.list_objects_v2(Bucket=plain)["Contents"]] == [len("from")] * count


STOP_AFTER_ONE_STEP = """
const send = window.fetch;
window.fetch = async (url, options) => {
  const reply = await send(url, options);
  if (options?.body?.includes('"step":"apply"')) document.getElementById('move-end').click();
  return reply;
};
"""


@pytest.mark.parametrize("browser", ["desktop"], indirect=True)
def test_stopping_leaves_each_object_under_one_name(console: WebDriver, s3: Any, plain: str) -> None:
    names = [f"{number:03}" for number in range(KEYS_PER_STEP + 1)]
    fill(s3, plain, {f"from/{name}": name for name in names})
    folder(console, plain)
    console.execute_script(STOP_AFTER_ONE_STEP)
    click(console, "[aria-label='Rename from/']")
    start(console, name="to")
    await_names(console, ["from/", "to/"])
    keys = [each["Key"] for each in s3.list_objects_v2(Bucket=plain)["Contents"]]
    assert sorted(key.partition("/")[2] for key in keys) == names
    assert f"from/{names[-1]}" in keys


def test_destinations_that_cannot_work_are_refused(
    admin: ConsolePerson, node: RunningNode, s3: Any, plain: str
) -> None:
    stored = {"a/a/a/x": "deep", "a/a/y": "text", "file": "text", "other": "kept"}
    fill(s3, plain, stored)
    assert admin.request("/api/v1/tenants/", name="strangers")[0] == 201
    assert admin.request("/api/v1/buckets/", name="strangers", tenant="strangers", region=node.region)[0] == 201
    assert "There is no bucket" in step(admin, plain, "file", bucket="strangers", name="file")["error"]
    assert "into itself" in step(admin, plain, "a/", folder="a/a", name="a")["error"]
    assert "Choose another name" in step(admin, plain, "file", name="file")["error"]
    assert "both were kept" in step(admin, plain, "file", name="other")["failures"][0]
    assert contents(s3, plain) == stored
    assert "part of the selection" in step(admin, plain, "a/a/", name="a")["failures"][0]
    assert contents(s3, plain).keys() == {"a/a/a/x", "a/y", "file", "other"}


def test_locks_denies_and_quotas_keep_the_source(
    admin: ConsolePerson, node: RunningNode, s3: Any, bucket: str, plain: str
) -> None:
    locked = f"{bucket}-locked"
    s3.create_bucket(Bucket=locked, ObjectLockEnabledForBucket=True)
    s3.put_object(Bucket=locked, Key="held", Body=b"text", ObjectLockLegalHoldStatus="ON")
    assert "legal hold" in step(admin, locked, "held", name="free")["failures"][0]
    assert contents(s3, locked) == {"held": "text"}

    fill(s3, bucket, {"file": "text", "guarded": "text"})
    set_quota(node, plain, 5)
    fill(s3, plain, {"full": "12345"})
    assert "quota" in step(admin, bucket, "file", bucket=plain, name="file")["failures"][0]
    assert step(admin, plain, "full", name="renamed")["counts"]["done"] == 1

    denial = {"Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject", "Resource": f"arn:aws:s3:::{bucket}/g*"}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [denial]}))
    assert "copied, but not deleted. Access Denied" in step(admin, bucket, "guarded", name="copy")["failures"][0]
    assert contents(s3, bucket).keys() == {"copy", "file", "guarded"}


def test_a_member_moves_only_within_their_access(
    admin: ConsolePerson, node: RunningNode, s3: Any, bucket: str, plain: str
) -> None:
    fill(s3, bucket, {"team/a/file": "text", "secret": "hidden"})
    given = {"recipient_type": "new-user", "recipient": "mover", "folder": "team/", "access": "read-write"}
    page = admin.post(access_page(admin, bucket), **given)[1]
    password = re.findall(r'id="new-password"[^>]*>([^<]+)', page)[0]
    member = ConsolePerson(node, "mover", password)
    member.replace_password(password)
    assert step(member, bucket, "team/a/", folder="team", name="b")["counts"]["done"] == 1
    assert step(member, bucket, "team/b/file", name="outside")["failures"] == [
        f"team/b/file: Access Denied. You need the rights to read it and to write {bucket}/outside."
    ]
    assert "Access Denied" in str(step(member, bucket, "secret", folder="team", name="mine"))
    assert "There is no bucket" in step(member, bucket, "team/b/file", bucket=plain, name="file")["error"]
    for key in ("team/own", "foreign"):
        s3.create_multipart_upload(Bucket=bucket, Key=key)
    unfinished = f"control/bucket/objects/{bucket}/unfinished/"
    assert "team/own" in member.get(f"{unfinished}?prefix=team/")[1]
    assert "foreign" not in member.get(unfinished)[1]
    assert contents(s3, bucket) == {"secret": "hidden", "team/b/file": "text"}


def test_a_move_destroys_no_earlier_version_and_no_table(admin: ConsolePerson, s3: Any, plain: str) -> None:
    fill(s3, plain, {"file": "first", "t/metadata/00001-a.metadata.json": "{}", "t/data/rows": "rows"})
    assert len(step(admin, plain, "t/", name="u")["failures"]) == 2
    set_versioning(s3, plain, "Enabled")
    fill(s3, plain, {"file": "second"})
    set_versioning(s3, plain, "Suspended")
    assert "would destroy the earlier version" in step(admin, plain, "file", name="new")["failures"][0]
    assert s3.get_object(Bucket=plain, Key="file", VersionId="null")["Body"].read() == b"first"


@pytest.mark.parametrize("moves", [True, False])
def test_a_link_does_not_replace_its_own_target(admin: ConsolePerson, s3: Any, plain: str, moves: bool) -> None:
    fill(s3, plain, {"2026/a b": "only copy"})
    s3.put_object(Bucket=plain, Key="latest/a b", Metadata={"anvil-link": "2026/a%20b"})
    request = {"folder": "2026", "name": "a b", "moves": moves}
    [(key, _, etag)] = step(admin, plain, "latest/a b", step="plan", **request)["conflicts"]
    failures = step(admin, plain, key, conflicts={key: etag}, **request)["failures"]
    assert contents(s3, plain) == dict.fromkeys(("2026/a b", key), "only copy")
    assert "link to the object that it would replace" in failures[0]


def test_unusual_keys_are_not_mistaken_for_others(admin: ConsolePerson, s3: Any, bucket: str, plain: str) -> None:
    keys = ("/a", "a", "a?versionId=null", "a%2Fb", "a+b", "a b", "d//e", "d/e")
    for name in (bucket, plain):
        fill(s3, name, {key: key for key in keys})
        for number, key in enumerate(keys):
            assert step(admin, name, key, folder="to", name=str(number))["failures"] == []
        assert contents(s3, name) == {f"to/{number}": key for number, key in enumerate(keys)}


def test_an_object_with_a_customers_key_is_not_lost(admin: ConsolePerson, s3: Any, bucket: str, plain: str) -> None:
    key = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
    s3.put_object(Bucket=plain, Key="sealed", Body=b"text", **key)
    for target in (bucket, plain):
        assert "SSE-C" in step(admin, plain, "sealed", bucket=target, name="new")["failures"][0]
    assert s3.get_object(Bucket=plain, Key="sealed", **key)["Body"].read() == b"text"


def test_a_copy_is_encrypted_and_private(admin: ConsolePerson, s3: Any, bucket: str, plain: str) -> None:
    assert admin.request("/api/v1/encryption-keys/", tenant="default", name=bucket)[0] == 201
    named = {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": f"alias/{bucket}"}
    rules = {"Rules": [{"ApplyServerSideEncryptionByDefault": named}]}
    s3.put_bucket_encryption(Bucket=plain, ServerSideEncryptionConfiguration=rules)
    s3.put_object(Bucket=bucket, Key="file", Body=b"text", ServerSideEncryption="AES256", ACL="public-read")
    step(admin, bucket, "file", bucket=plain, name="there", moves=False)
    key = s3.head_object(Bucket=plain, Key="there")["SSEKMSKeyId"]
    assert len(s3.get_object_acl(Bucket=plain, Key="there")["Grants"]) == 1
    step(admin, plain, "there", bucket=bucket, name="back")
    assert s3.head_object(Bucket=bucket, Key="back")["SSEKMSKeyId"] == key
    assert (contents(s3, bucket), contents(s3, plain)) == ({"back": "text", "file": "text"}, {})


def mover(node: RunningNode, bucket: str, after: Callable[[StoreRequest], object] = lambda _: None) -> ObjectMover:
    """Return the console's mover with a small limit for single copies. `after` is called after each of its requests."""

    def send(request: StoreRequest) -> StoreResponse:
        with closing(HTTPConnection("127.0.0.1", node.port)) as connection:
            connection.request(request.method, request.target, request.body, dict(request.headers))
            reply = connection.getresponse()
            headers, body = {name.lower(): value for name, value in reply.getheaders()}, reply.read()
        after(request)
        return StoreResponse(reply.status, headers, body)

    key = SigningKey(node.access_key, node.secret_key, "", node.region)
    side = Side(BucketClient(bucket, key, StoreAccess(node.region, "", node.port, send)), "enabled")
    return ObjectMover(side, side, moves=True, max_copy_bytes=PART)


def transfer(using: ObjectMover, begun: PartialCopy | None = None) -> PartialCopy | None:
    return using.transfer("file", "moved", size=1, replaces="", begun=begun, deadline=0)


@pytest.mark.parametrize("change", ["content", "tags", "content at the last moment"])
def test_a_source_that_changes_after_its_copy_is_kept(node: RunningNode, s3: Any, bucket: str, change: str) -> None:
    fill(s3, bucket, {"file": "first"})
    methods = []

    def interfere(request: StoreRequest) -> None:
        methods.append(request.method)
        is_last_read = "PUT" in methods and "acl" in request.target.partition("?")[2].replace("=", "&").split("&")
        if change == "tags" and request.method == "PUT":
            s3.put_object_tagging(Bucket=bucket, Key="file", Tagging={"TagSet": [{"Key": "new", "Value": "tag"}]})
        elif request.method == "PUT" if change == "content" else change != "tags" and is_last_read:
            fill(s3, bucket, {"file": "second"})

    with pytest.raises(GatewayError, match=r"copied, but not deleted\. It was changed meanwhile"):
        transfer(mover(node, bucket, interfere))
    assert contents(s3, bucket) == {"file": "first" if change == "tags" else "second", "moved": "first"}


def test_an_unconfirmed_deletion_still_reports_the_copy(node: RunningNode, s3: Any, bucket: str) -> None:
    def lose_the_answer(request: StoreRequest) -> None:
        if request.method == "DELETE":
            raise StoreTimeout

    fill(s3, bucket, {"file": "text"})
    with pytest.raises(SourceKept, match="copied, but its deletion was not confirmed"):
        transfer(mover(node, bucket, lose_the_answer))
    assert contents(s3, bucket) == {"moved": "text"}


def test_a_folder_marker_that_has_gained_content_is_kept(node: RunningNode, s3: Any, bucket: str) -> None:
    stored = {"old/": "written after the listing", "new/": ""}
    fill(s3, bucket, stored)
    with pytest.raises(GatewayError, match="changed meanwhile"):
        mover(node, bucket).transfer("old/", "new/", size=0, replaces="", begun=None, deadline=0)
    assert contents(s3, bucket) == stored


def test_a_large_object_moves_in_steps(node: RunningNode, s3: Any, bucket: str) -> None:
    place = {"Bucket": bucket, "Key": "file"}
    upload = {"UploadId": s3.create_multipart_upload(**place, Metadata={"by": "ann"}, Tagging="a=b")["UploadId"]}
    parts = [
        {"PartNumber": number, "ETag": s3.upload_part(**place, **upload, PartNumber=number, Body=body)["ETag"]}
        for number, body in enumerate((b"x" * PART, b"end"), 1)
    ]
    etag = s3.complete_multipart_upload(**place, **upload, MultipartUpload={"Parts": parts})["ETag"]
    begun = transfer(mover(node, bucket))
    s3.put_object_tagging(**place, Tagging={"TagSet": [{"Key": "a", "Value": "c"}]})
    with pytest.raises(GatewayError, match="changed meanwhile"):
        transfer(mover(node, bucket), begun)
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)

    begun = transfer(mover(node, bucket))
    assert (begun and begun.copied_bytes, set(contents(s3, bucket))) == (PART, {"file"})
    assert transfer(mover(node, bucket), begun) is None
    moved = s3.head_object(Bucket=bucket, Key="moved")
    assert (moved["ETag"], moved["Metadata"], tags_of(s3, bucket, "moved")) == (etag, {"by": "ann"}, {"a": "c"})
    assert contents(s3, bucket) == {"moved": "x" * PART + "end"}
