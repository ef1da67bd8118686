from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest

from tests.support.s3_node import S3Node, refusal


def configuration(**default: Any) -> dict[str, Any]:
    rule = {"Rule": {"DefaultRetention": default}} if default else {}
    return {"ObjectLockConfiguration": {"ObjectLockEnabled": "Enabled", **rule}}


def test_new_versions_get_the_default(s3: Any, locked: str) -> None:
    s3.put_object(Bucket=locked, Key="before", Body=b"x")
    s3.put_object_lock_configuration(Bucket=locked, **configuration(Mode="GOVERNANCE", Days=3))
    s3.put_object(Bucket=locked, Key="put", Body=b"x")
    s3.put_object(Bucket=locked, Key="large", Body=bytes(300_000))
    s3.copy_object(Bucket=locked, Key="copy", CopySource=f"{locked}/before")
    upload = {"Bucket": locked, "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    part = {"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=b"x")["ETag"]}
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
    for key in ("put", "large", "copy", "parts"):
        head = s3.head_object(Bucket=locked, Key=key)
        assert head["ObjectLockMode"] == "GOVERNANCE"
        kept = head["ObjectLockRetainUntilDate"] - head["LastModified"]
        assert timedelta(days=3) <= kept <= timedelta(days=3, seconds=2)
        assert refusal(s3.delete_object, Bucket=locked, Key=key, VersionId=head["VersionId"]) == (403, "AccessDenied")
    assert "ObjectLockMode" not in s3.head_object(Bucket=locked, Key="before")

    s3.put_object_lock_configuration(Bucket=locked, **configuration())
    s3.put_object(Bucket=locked, Key="after", Body=b"x")
    assert "ObjectLockMode" not in s3.head_object(Bucket=locked, Key="after")


def test_enabled_after_creation(s3: Any, bucket: str) -> None:
    lock = {"Bucket": bucket, **configuration(Mode="COMPLIANCE", Years=1)}
    assert refusal(s3.put_object_lock_configuration, **lock) == (409, "InvalidBucketState")
    for status, outcome in (("Suspended", 409), ("Enabled", 200)):
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": status})
        if outcome == 409:
            assert refusal(s3.put_object_lock_configuration, **lock) == (409, "InvalidBucketState")
    s3.put_object_lock_configuration(**lock)
    reply = s3.get_object_lock_configuration(Bucket=bucket)
    assert {"ObjectLockConfiguration": reply["ObjectLockConfiguration"]} == configuration(Mode="COMPLIANCE", Years=1)
    suspended = {"Bucket": bucket, "VersioningConfiguration": {"Status": "Suspended"}}
    assert refusal(s3.put_bucket_versioning, **suspended) == (409, "InvalidBucketState")


@pytest.mark.parametrize(
    ("default", "code"),
    [
        ({"Mode": "GOVERNANCE"}, "MalformedXML"),
        ({"Mode": "GOVERNANCE", "Days": 1, "Years": 1}, "MalformedXML"),
        ({"Mode": "governance", "Days": 1}, "MalformedXML"),
        ({"Mode": "GOVERNANCE", "Days": 0}, "InvalidRetentionPeriod"),
        ({"Mode": "GOVERNANCE", "Years": -1}, "InvalidRetentionPeriod"),
        ({"Mode": "GOVERNANCE", "Years": 101}, "InvalidArgument"),
    ],
)
def test_refusals(s3: Any, locked: str, default: dict[str, Any], code: str) -> None:
    assert refusal(s3.put_object_lock_configuration, Bucket=locked, **configuration(**default)) == (400, code)


@pytest.mark.slow
def test_who_may_configure(s3_node: S3Node, s3: Any, locked: str) -> None:
    writer = s3_node.add_app("default", ("object:*", f"{locked}/*"), ("bucket:read", locked))
    for app in (writer, s3_node.other):
        refused = refusal(app.s3().put_object_lock_configuration, Bucket=locked, **configuration())
        assert refused == (403, "AccessDenied")
