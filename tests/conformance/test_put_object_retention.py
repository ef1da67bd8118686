from __future__ import annotations

import json
import urllib.error
import urllib.request
from datetime import UTC, datetime
from typing import Any

import pytest

from tests.support.node_process import NodeFailed, RunningNode
from tests.support.s3_node import S3Node, refusal

DENIED = (403, "AccessDenied")


def retention(mode: str, year: int) -> dict[str, Any]:
    return {"Mode": mode, "RetainUntilDate": datetime(year, 1, 1, tzinfo=UTC)}


def api_refusals(node: RunningNode, *paths: str) -> list[tuple[int, str]]:
    """Status and title of the answers where the first console user, who may do everything there, deletes these."""
    base = f"http://127.0.0.1:{node.admin_port}/api/v1"
    named = {"username": node.credentials["ANVIL_ADMIN_USER"], "password": node.credentials["ANVIL_ADMIN_PASSWORD"]}
    asked = urllib.request.Request(f"{base}/token/", json.dumps(named).encode(), {"Content-Type": "application/json"})
    with urllib.request.urlopen(asked, timeout=60) as reply:
        headers = {"Authorization": f"Token {json.load(reply)['token']}"}
    found = []
    for path in paths:
        asked = urllib.request.Request(f"{base}/{path}/", headers=headers, method="DELETE")
        with pytest.raises(urllib.error.HTTPError) as caught:
            urllib.request.urlopen(asked, timeout=60)
        with caught.value as refused:
            found.append((refused.code, json.load(refused)["title"]))
    return found


@pytest.mark.slow
def test_governance_gives_way_to_the_bypass(s3_node: S3Node, s3: Any, locked: str) -> None:
    version = s3.put_object(Bucket=locked, Key="k", Body=b"x")["VersionId"]
    put = {"Bucket": locked, "Key": "k"}
    for year in (2097, 2098, 2098):
        s3.put_object_retention(**put, Retention=retention("GOVERNANCE", year))
    bypass = {"BypassGovernanceRetention": True}
    actions = ("object:retention", "object:delete-version")
    writer = s3_node.add_app("default", *((action, f"{locked}/*") for action in actions)).s3()
    for less in (retention("GOVERNANCE", 2097), retention("COMPLIANCE", 2098), {}):
        assert refusal(s3.put_object_retention, **put, Retention=less) == DENIED
        assert refusal(writer.put_object_retention, **put, Retention=less, **bypass) == DENIED
    assert refusal(writer.delete_object, **put, VersionId=version, **bypass) == DENIED
    s3.put_object_retention(**put, Retention=retention("GOVERNANCE", 2097), **bypass)
    assert s3.get_object_retention(**put)["Retention"] == retention("GOVERNANCE", 2097)
    s3.put_object_retention(**put, Retention={}, **bypass)
    assert refusal(s3.get_object_retention, **put) == (404, "NoSuchObjectLockConfiguration")
    s3.delete_object(**put, VersionId=version)


@pytest.mark.slow
def test_compliance_survives_everybody(s3_node: S3Node, s3: Any, locked: str) -> None:
    """The first app of a node has every right; the node's own commands have more."""
    version = s3.put_object(Bucket=locked, Key="k", Body=b"kept")["VersionId"]
    named = {"Bucket": locked, "Key": "k", "VersionId": version}
    s3.put_object_retention(**named, Retention=retention("COMPLIANCE", 2097))
    s3.put_object_retention(**named, Retention=retention("COMPLIANCE", 2098))
    bypass = {"BypassGovernanceRetention": True}
    for less in (retention("COMPLIANCE", 2097), retention("GOVERNANCE", 2099), {}):
        assert refusal(s3.put_object_retention, **named, Retention=less, **bypass) == DENIED
    assert refusal(s3.delete_object, **named, **bypass) == DENIED
    rows = {"Objects": [{"Key": "k", "VersionId": version}, {"Key": "k"}]}
    reply = s3.delete_objects(Bucket=locked, Delete=rows, **bypass)
    assert [(row["Code"], row["VersionId"]) for row in reply["Errors"]] == [("AccessDenied", version)]
    assert reply["Deleted"][0]["DeleteMarker"]

    s3.put_object(Bucket=locked, Key="k", Body=b"over it")
    s3.copy_object(Bucket=locked, Key="k", CopySource={**named}, MetadataDirective="REPLACE")
    upload = {"Bucket": locked, "Key": "k", "UploadId": s3.create_multipart_upload(Bucket=locked, Key="k")["UploadId"]}
    part = {"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=b"parts")["ETag"]}
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
    suspended = {"Bucket": locked, "VersioningConfiguration": {"Status": "Suspended"}}
    assert refusal(s3.put_bucket_versioning, **suspended) == (409, "InvalidBucketState")

    page = s3.list_object_versions(Bucket=locked)
    for row in page["Versions"] + page["DeleteMarkers"]:
        if row["VersionId"] != version:
            s3.delete_object(Bucket=locked, Key="k", VersionId=row["VersionId"])
    assert refusal(s3.delete_bucket, Bucket=locked) == (409, "BucketNotEmpty")
    with pytest.raises(NodeFailed, match="still holds objects"):
        s3_node.process.manage("buckets_delete", "--bucket", locked)
    with pytest.raises(NodeFailed, match=r"apps and \d+ buckets"):
        s3_node.process.manage("tenants_delete", "--name", "default")
    by_api = api_refusals(s3_node.process, f"buckets/{locked}", "tenants/default")
    assert by_api == [(409, "Bucket not empty"), (409, "In use")]
    assert s3.get_object(Bucket=locked, Key="k")["Body"].read() == b"kept"
    assert s3.get_object_retention(**named)["Retention"] == retention("COMPLIANCE", 2098)


def test_refusals(s3_node: S3Node, s3: Any, bucket: str, locked: str) -> None:
    for name in (bucket, locked):
        s3.put_object(Bucket=name, Key="k", Body=b"x")
    put = {"Bucket": locked, "Key": "k"}
    good = {"Retention": retention("GOVERNANCE", 2098)}
    assert refusal(s3.put_object_retention, **put, Retention=retention("governance", 2098)) == (400, "MalformedXML")
    assert refusal(s3.put_object_retention, **put, Retention={"Mode": "GOVERNANCE"}) == (400, "MalformedXML")
    assert refusal(s3.put_object_retention, **put, Retention=retention("GOVERNANCE", 2001)) == (400, "InvalidArgument")
    assert refusal(s3.put_object_retention, Bucket=bucket, Key="k", **good) == (400, "InvalidRequest")
    assert refusal(s3.put_object_retention, Bucket=locked, Key="none", **good) == (404, "NoSuchKey")
    assert refusal(s3_node.other.s3().put_object_retention, **put, **good) == DENIED
    marker = s3.delete_object(**put)["VersionId"]
    assert refusal(s3.put_object_retention, **put, VersionId=marker, **good) == (405, "MethodNotAllowed")
