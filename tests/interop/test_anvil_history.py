"""`anvil undelete`, `rewind`, `du` and `--at` against Anvil and MinIO, checked with boto3."""

from __future__ import annotations

import io
import json
from typing import Any

import pytest

from anvil.s3 import version_restore
from anvil_cli.commands import undo
from tests.interop.test_anvil_any_store import Bucket, anvil_store, new_bucket
from tests.support.iceberg import ORDERS, Catalog, append, path_of
from tests.support.identities import allow, document, new_user
from tests.support.programs.other_stores import garage, minio, seaweedfs
from tests.support.programs.user_commands import Anvil, anvil, read_files
from tests.support.s3_node import S3Node
from tests.support.waiting import next_second

pytestmark = pytest.mark.long

__all__ = ["anvil", "anvil_store", "garage", "minio", "seaweedfs"]

BEFORE = {"a b+ü?": "1", "changed": "old", "same": "s", "sub/gone": "22", "empty": ""}
also_minio = pytest.mark.parametrize("bucket", ["anvil_store", "minio"], indirect=True)


@pytest.fixture
def bucket(request: pytest.FixtureRequest, anvil: Anvil) -> Bucket:
    store = request.getfixturevalue(getattr(request, "param", "anvil_store"))
    anvil.set(**store.environment())
    made = new_bucket(store)
    set_versioning(made, "Enabled")
    return made


def set_versioning(bucket: Bucket, status: str) -> None:
    bucket.s3.put_bucket_versioning(Bucket=bucket.name, VersioningConfiguration={"Status": status})


def delete(bucket: Bucket, *keys: str) -> None:
    for key in keys:
        bucket.s3.delete_object(Bucket=bucket.name, Key=key)


def version_ids(bucket: Bucket) -> set[str]:
    page = bucket.s3.list_object_versions(Bucket=bucket.name)
    return {each["VersionId"] for each in page["Versions"] + page.get("DeleteMarkers", [])}


def records(output: str) -> list[Any]:
    return [json.loads(line) for line in output.splitlines()]


def damage(bucket: Bucket) -> tuple[str, str]:
    """Fill `f/` with `BEFORE` and then change it. Return the last second before the changes, and their first."""
    bucket.fill({f"f/{key}": text for key, text in BEFORE.items()} | {"f/early": "e", "f2/other": "o"})
    delete(bucket, "f/early")
    before, after = next_second()
    bucket.fill({"f/changed": "new", "f/late/new": "n"})
    delete(bucket, "f/a b+ü?", "f/sub/gone", "f/empty", "f/early", "f2/other")
    return before.isoformat(), after.isoformat()


@also_minio
def test_undelete_restores_only_what_was_deleted_since(anvil: Anvil, bucket: Bucket) -> None:
    command = ("undelete", f"{bucket}/f", "--since", damage(bucket)[1])
    versions = version_ids(bucket)
    unconfirmed = anvil(*command)
    assert (unconfirmed.status, "restore 3 objects" in unconfirmed.errors) == (2, True)
    assert len(records(anvil.succeeds(*command, "--dry-run", "--json"))) == 3
    assert version_ids(bucket) == versions

    assert anvil.succeeds(*command, "--yes", "--include", "sub/") == f"restored {bucket}/f/sub/gone\n"
    assert len(anvil.succeeds(*command, "--yes").splitlines()) == 2
    assert bucket.contents("f/") == BEFORE | {"changed": "new", "late/new": "n"}
    assert not bucket.contents("f2/")
    assert version_ids(bucket) > versions


@also_minio
def test_the_past_can_be_read_and_rewound_to(anvil: Anvil, bucket: Bucket) -> None:
    then, folder = damage(bucket)[0], f"{bucket}/f/"
    listed = [
        each["name"].removeprefix(folder) for each in records(anvil.succeeds("ls", folder, "--at", then, "--json"))
    ]
    assert listed == ["a b+ü?", "changed", "empty", "same", "sub/"]
    assert anvil.succeeds("cat", f"{folder}changed", "--at", then) == "old"
    assert anvil("cp", f"{folder}late/new", "x", "--at", then).status == 1
    anvil.succeeds("cp", "-r", folder, "out", "--at", then)
    anvil.succeeds("cp", "-r", folder, f"{bucket}/f2/", f"{bucket}/copy/", "--at", then)
    assert read_files("out") == BEFORE
    assert bucket.contents("copy/") == BEFORE | {"other": "o"}

    versions = version_ids(bucket)
    anvil.succeeds("rewind", folder, "--to", then, "--yes")
    assert bucket.contents("f/") == BEFORE
    assert version_ids(bucket) > versions
    assert "nothing to change" in anvil("rewind", folder, "--to", then).errors


@also_minio
def test_only_rules_that_can_have_removed_a_version_stop_a_rewind(anvil: Anvil, bucket: Bucket) -> None:
    then = next_second()[0].isoformat()
    for text in "123":
        bucket.fill({"by-age/new": text, "by-count/new": text})
    bucket.fill({"by-count/once": "1"})
    expiries = {"by-age/": {"NoncurrentDays": 30}, "by-count/": {"NewerNoncurrentVersions": 2}}
    rules = [
        {"ID": prefix, "Status": "Enabled", "Filter": {"Prefix": prefix}, "NoncurrentVersionExpiration": expiry}
        for prefix, expiry in expiries.items()
    ]
    bucket.s3.put_bucket_lifecycle_configuration(Bucket=bucket.name, LifecycleConfiguration={"Rules": rules})
    result = anvil("rewind", str(bucket), "--to", then, "--yes")
    assert (result.status, "by-count/new: its state at that time is unknown" in result.errors) == (1, True)
    assert bucket.contents("") == {"by-count/new": "3"}


def test_rewind_keeps_attributes_links_and_parts(anvil: Anvil, bucket: Bucket, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(version_restore, "MAX_COPY_BYTES", 1 << 20)
    s3, name = bucket.s3, bucket.name
    extra = {"ACL": "public-read", "Tagging": "a=b%20c", "Metadata": {"m": "1"}, "StorageClass": "STANDARD_IA"}
    extra |= {"ServerSideEncryption": "aws:kms", "ContentType": "text/x-own"}
    s3.put_object(Bucket=name, Key="small", Body=b"text", **extra)
    s3.upload_fileobj(io.BytesIO(bytes(9 << 20)), name, "parts", extra | {"ServerSideEncryption": "AES256"})
    s3.put_object(Bucket=name, Key="link", Metadata={"anvil-link": "parts"})

    def state(key: str) -> list[Any]:
        where = {"Bucket": name, "Key": key}
        head = s3.head_object(**where) | dict.fromkeys(("ResponseMetadata", "VersionId", "LastModified"))
        listed = s3.list_objects_v2(Bucket=name, Prefix=key)["Contents"][0]["Size"]
        return [head, listed, s3.get_object_acl(**where)["Grants"], s3.get_object_tagging(**where)["TagSet"]]

    expected = {key: state(key) for key in ("small", "parts", "link")}
    command = ("rewind", str(bucket), "--to", next_second()[0].isoformat(), "--yes")
    bucket.fill({"small": "text"})
    delete(bucket, "parts", "link")
    anvil.succeeds(*command)
    assert {key: state(key) for key in expected} == expected
    assert anvil.succeeds(*command) == ""


@also_minio
def test_writes_after_the_plan_are_kept(anvil: Anvil, bucket: Bucket, monkeypatch: pytest.MonkeyPatch) -> None:
    then = damage(bucket)[0]
    written = dict.fromkeys(("f/changed", "f/late/new", "f/sub/gone", "f/unplanned"), "meanwhile")
    monkeypatch.setattr(undo, "_confirm", lambda: bucket.fill(written))
    result = anvil("rewind", f"{bucket}/f/", "--to", then)
    assert (result.status, result.errors.count("changed after the plan")) == (1, 3)
    assert bucket.contents().items() >= written.items()

    monkeypatch.setattr(undo, "_confirm", lambda: set_versioning(bucket, "Suspended"))
    assert "is suspended" in anvil("rewind", f"{bucket}/f/", "--to", then).errors
    assert bucket.contents().items() >= written.items()


def test_undelete_reports_what_it_cannot_restore(anvil: Anvil, bucket: Bucket) -> None:
    bucket.fill({"allowed": "1", "denied": "2"})
    bucket.s3.put_object(
        Bucket=bucket.name, Key="sealed", Body=b"3", SSECustomerAlgorithm="AES256", SSECustomerKey="k" * 32
    )
    delete(bucket, "allowed", "denied", "sealed")
    deny = allow("s3:PutObject", resource=f"arn:aws:s3:::{bucket.name}/denied", Effect="Deny", Principal="*")
    bucket.s3.put_bucket_policy(Bucket=bucket.name, Policy=document(deny))
    result = anvil("undelete", str(bucket), "--since", "1h", "--yes")
    assert (result.status, "denied: AccessDenied" in result.errors, "SSE-C" in result.errors) == (1, True, True)
    assert bucket.contents() == {"allowed": "1"}
    assert "no versions at" in anvil("undelete", f"{bucket}/typo/", "--since", "1h").errors


@also_minio
def test_du_separates_objects_versions_and_uploads(anvil: Anvil, bucket: Bucket) -> None:
    bucket.fill({"ü +/b/c/1": "1", "ü +/2": "22", "top": "4444", "z/gone": "8" * 8})
    bucket.fill({"ü +/2": "333"})
    delete(bucket, "z/gone")
    upload = {"Bucket": bucket.name, "Key": "ü +/b/big"}
    upload_id = bucket.s3.create_multipart_upload(**upload)["UploadId"]
    bucket.s3.upload_part(**upload, UploadId=upload_id, PartNumber=1, Body=bytes(100))
    found = records(anvil.succeeds("du", str(bucket), "--depth", "2", "--json"))
    fields = ("objects", "size", "old_versions_size", "uploads_size")
    assert {each["name"].removeprefix(str(bucket)): [each[name] for name in fields] for each in found} == {
        "/ü +/": [2, 4, 2, 100],
        "/ü +/b/": [1, 1, 0, 100],
        "/z/": [0, 0, 8, 0],
        "": [3, 8, 10, 100],
    }
    assert anvil.succeeds("du", f"{bucket}/ü +/2").endswith(" in 1 old version\n")


@pytest.mark.parametrize("name", ["garage", "seaweedfs"])
def test_du_works_without_versioning(anvil: Anvil, request: pytest.FixtureRequest, name: str) -> None:
    store = request.getfixturevalue(name)
    anvil.set(**store.environment())
    plain = new_bucket(store)
    plain.fill({"a/1": "1", "a/b/2": "22", "c": "4444"})
    found = records(anvil.succeeds("du", str(plain), f"{plain}/a", f"{plain}/c", "--json"))
    assert [(each["objects"], each["size"]) for each in found] == [(3, 7), (2, 3), (1, 4)]


def test_du_shows_no_more_than_a_listing_would(anvil: Anvil, bucket: Bucket, s3_node: S3Node) -> None:
    bucket.fill({"a/b/1": "1"})
    one_level = allow("s3:ListBucketVersions", Condition={"StringEquals": {"s3:delimiter": "/"}})
    _, user = new_user(s3_node, document(allow("s3:ListBucket"), one_level))
    anvil.set(AWS_ACCESS_KEY_ID=user.access_key, AWS_SECRET_ACCESS_KEY=user.secret_key)
    [found] = records(anvil.succeeds("du", str(bucket), "--json"))
    assert (found["size"], found["old_versions"], found["uploads"]) == (1, None, None)
    assert user.raw("GET", f"/{bucket.name}", query="delimiter=%2F&versions=&x-anvil-usage=2").code == "InvalidArgument"
    assert s3_node.other.raw("GET", f"/{bucket.name}", query="versions=&x-anvil-usage=2").status == 403


def test_lifecycle_rules_show_no_more_than_a_listing_would(bucket: Bucket, s3_node: S3Node) -> None:
    rule = {"Status": "Enabled", "Filter": {"Prefix": "a/b/"}, "NoncurrentVersionExpiration": {"NoncurrentDays": 9}}
    bucket.s3.put_bucket_lifecycle_configuration(Bucket=bucket.name, LifecycleConfiguration={"Rules": [rule]})
    path, query, listing = f"/{bucket.name}", "versions=&x-anvil-lifecycle=true", allow("s3:ListBucketVersions")
    one_level = listing | {"Condition": {"StringEquals": {"s3:delimiter": "/"}}}
    denial = allow("s3:GetLifecycleConfiguration") | {"Effect": "Deny"}
    allowed, limited, denied = (
        new_user(s3_node, document(*statements))[1] for statements in ([listing], [one_level], [listing, denial])
    )
    assert b"a/b/" in allowed.raw("GET", path, query=query).body
    assert b"a/b/" not in allowed.raw("GET", path, query=f"prefix=c%2F&{query}").body
    assert [each.raw("GET", path, query=query).status for each in (limited, denied, s3_node.other)] == [403] * 3
    assert limited.raw("GET", path, query=f"delimiter=%2F&{query}").code == "InvalidArgument"


def test_rewind_keeps_a_table_readable_and_says_so(anvil: Anvil, bucket: Bucket, s3_node: S3Node) -> None:
    catalog = Catalog(s3_node.main, bucket.name)
    table = catalog.create()
    folder, then = table["metadata"]["location"], next_second()[0].isoformat()
    table = catalog.call("POST", ORDERS, append(table))
    s3_node.main.raw("PUT", path_of(f"{folder}/data/rows.parquet"), body=b"rows")
    bucket.fill({"site/data/new": "n"})
    for place, kept in ((f"{folder}/data/", "1 newer file"), (bucket, "2 newer files")):
        done = anvil("rewind", str(place), "--to", then, "--yes")
        assert (done.status, f"{folder}/: this Iceberg table keeps its {kept}" in done.errors) == (1, True), done.errors
    assert catalog.call("GET", ORDERS)["metadata"] == table["metadata"]
    assert (bucket.contents("site/"), s3_node.main.raw("GET", path_of(f"{folder}/data/rows.parquet")).body) == (
        {},
        b"rows",
    )
    anvil.succeeds("rewind", str(bucket), "--to", then, "--yes", "--exclude", "tables/")


@pytest.mark.parametrize("folder", ["", "f/"])
def test_read_and_write_access_is_enough_to_undelete(
    anvil: Anvil, bucket: Bucket, s3_node: S3Node, folder: str
) -> None:
    since, objects = damage(bucket)[1], f"{bucket.name}/{folder}*"
    listing = ("object:list", objects) if folder else ("bucket:list", bucket.name)
    app = s3_node.add_app("default", listing, *((f"object:{verb}", objects) for verb in ("read", "write", "delete")))
    anvil.set(AWS_ACCESS_KEY_ID=app.access_key, AWS_SECRET_ACCESS_KEY=app.secret_key)
    command = ("undelete", f"{bucket}/f/", "--since", since, "--yes")
    set_versioning(bucket, "Suspended")
    assert "is suspended" in anvil(*command).errors
    set_versioning(bucket, "Enabled")
    if folder:
        assert "add a slash" in anvil("undelete", f"{bucket}/f", *command[2:]).errors
    assert len(anvil.succeeds(*command).splitlines()) == 3
