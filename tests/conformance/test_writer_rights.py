"""Writing and deleting include neither publishing, nor destroying versions, nor locking."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any, Final

import grpc
import pytest
import requests

from dataplane.native.v1 import objects_pb2, objects_pb2_grpc
from tests.support.s3_node import App, S3Node, refusal

DENIED: Final = (403, "AccessDenied")


def writer(s3_node: S3Node, bucket: str, *more: str) -> App:
    actions = ("object:read", "object:write", "object:delete", *more)
    return s3_node.add_app("default", *((action, f"{bucket}/*") for action in actions))


def test_publishing_needs_its_own_grant(s3_node: S3Node, bucket: str) -> None:
    client, at = writer(s3_node, bucket).s3(), {"Bucket": bucket, "Key": "k"}
    for acl in ("private", "bucket-owner-full-control"):
        client.put_object(Bucket=bucket, Key="source", ACL=acl)
    for sharing in ({"ACL": "public-read"}, {"ACL": "authenticated-read"}, {"GrantRead": 'id="other"'}):
        assert refusal(client.put_object, **at, **sharing) == DENIED
        assert refusal(client.create_multipart_upload, **at, **sharing) == DENIED
        assert refusal(client.copy_object, **at, CopySource=f"{bucket}/source", **sharing) == DENIED
    form = client.generate_presigned_post(bucket, "k", {"acl": "public-read"}, [{"acl": "public-read"}])
    assert requests.post(form["url"], form["fields"], files={"file": b"x"}, timeout=60).status_code == 403

    writer(s3_node, bucket, "object:acl").s3().put_object(**at, ACL="public-read")
    assert s3_node.nobody.s3().get_object(**at)["ContentLength"] == 0


def test_versions_outlive_a_writer(s3_node: S3Node, s3: Any, bucket: str) -> None:
    app, at = writer(s3_node, bucket), {"Bucket": bucket, "Key": "k"}
    client = app.s3()

    def errors(caller: Any, version: str) -> list[str]:
        result = caller.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "k", "VersionId": version}]})
        return [each["Code"] for each in result.get("Errors", ())]

    client.delete_object(**at, VersionId="null")  # Without versioning, this is an ordinary deletion.
    assert not errors(client, "null")
    client.put_object(**at)
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    versions = ["null", client.put_object(**at)["VersionId"], client.delete_object(**at)["VersionId"]]
    with grpc.insecure_channel(app.url.removeprefix("http://")) as channel:
        stub: Any = objects_pb2_grpc.ObjectServiceStub(channel)  # type: ignore[no-untyped-call]
        bearer = (("authorization", f"Bearer {app.access_key}:{app.secret_key}"),)
        for version in versions:
            assert refusal(client.delete_object, **at, VersionId=version) == DENIED
            assert errors(client, version) == ["AccessDenied"]
            request = objects_pb2.DeleteObjectRequest(bucket=bucket, key="k", version_id=version)
            with pytest.raises(grpc.RpcError, match="PERMISSION_DENIED"):
                stub.DeleteObject(request, metadata=bearer)

    cleaner = s3_node.add_app("default", ("object:delete-version", f"{bucket}/*")).s3()
    cleaner.delete_object(**at, VersionId=versions[0])
    assert not errors(cleaner, versions[1])
    assert "Versions" not in s3.list_object_versions(Bucket=bucket)


def test_locking_needs_its_own_grants(s3_node: S3Node, locked: str) -> None:
    client, at = writer(s3_node, locked).s3(), {"Bucket": locked, "Key": "k"}
    until = datetime.now(UTC) + timedelta(hours=1)
    retained = {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": until}
    client.put_object(**at)
    for lock in (retained, {"ObjectLockLegalHoldStatus": "ON"}):
        assert refusal(client.put_object, **at, **lock) == DENIED
        assert refusal(client.create_multipart_upload, **at, **lock) == DENIED
        assert refusal(client.copy_object, **at, CopySource=f"{locked}/k", **lock) == DENIED
    retention = {"Mode": "GOVERNANCE", "RetainUntilDate": until}
    assert refusal(client.put_object_retention, **at, Retention=retention) == DENIED

    keeper = writer(s3_node, locked, "object:retention").s3()
    keeper.put_object_retention(**at, Retention=retention)
    keeper.put_object(**at, **retained)


@pytest.mark.slow
def test_a_bucket_with_a_public_object_says_so(s3_node: S3Node, s3: Any, bucket: str) -> None:
    def causes() -> list[str]:
        found: list[str] = s3_node.manage("buckets_show", "--bucket", bucket)["public_through"]
        assert s3.get_bucket_policy_status(Bucket=bucket)["PolicyStatus"]["IsPublic"] == bool(found)
        return found

    s3.put_object(Bucket=bucket, Key="k", ACL="public-read")
    assert causes() == ["objects"]
    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={"IgnorePublicAcls": True})
    assert not causes()
    s3.delete_public_access_block(Bucket=bucket)
    s3.put_object_acl(Bucket=bucket, Key="k", ACL="private")
    assert not causes()
