"""A request for something that Anvil lacks changes nothing, and says so."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from tests.support.s3_node import S3Node, refusal

NOT_IMPLEMENTED = (501, "NotImplemented")
HOLD = {"EventHold": "ON", "EventHoldDuration": {"Days": 30}}


def test_an_event_hold_is_refused_and_leaves_the_retention(s3: Any, locked: str) -> None:
    target, until = {"Bucket": locked, "Key": "key"}, datetime.now(UTC).replace(microsecond=0) + timedelta(days=1)
    retention = {"Mode": "GOVERNANCE", "RetainUntilDate": until}
    s3.put_object(**target, ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate=until)
    for asked in (HOLD, retention | HOLD):
        assert (
            refusal(s3.put_object_retention, **target, Retention=asked, BypassGovernanceRetention=True)
            == NOT_IMPLEMENTED
        )
    assert s3.get_object_retention(**target)["Retention"] == retention
    rule = {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1, "DefaultEventHold": {"Years": 7}}}
    configuration = {"ObjectLockEnabled": "Enabled", "Rule": rule}
    assert (
        refusal(s3.put_object_lock_configuration, Bucket=locked, ObjectLockConfiguration=configuration)
        == NOT_IMPLEMENTED
    )


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (
            "<Stauts>Enabled</Stauts>",
            "Stauts&gt; is not allowed in &lt;VersioningConfiguration&gt;, which can contain Status",
        ),
        ("<Status>Enabled</Status><Status>Suspended</Status>", "can occur only once"),
        ("<Status>Enabled</Status><MFADelete>Enabled</MFADelete>", "MFA delete"),
    ],
)
def test_a_refused_element_is_named(s3_node: S3Node, s3: Any, bucket: str, content: str, message: str) -> None:
    body = f"<VersioningConfiguration>{content}</VersioningConfiguration>".encode()
    assert message in s3_node.main.raw("PUT", f"/{bucket}", "versioning", body=body).body.decode()
    assert "Status" not in s3.get_bucket_versioning(Bucket=bucket)


def test_logs_cannot_be_granted_to_others(s3: Any, bucket: str, target: str) -> None:
    def status(grantee: str) -> dict[str, Any]:
        grants = [{"Grantee": {"Type": "CanonicalUser", "ID": grantee}, "Permission": "READ"}]
        return {"LoggingEnabled": {"TargetBucket": target, "TargetPrefix": "", "TargetGrants": grants}}

    assert refusal(s3.put_bucket_logging, Bucket=bucket, BucketLoggingStatus=status("other")) == NOT_IMPLEMENTED
    assert "LoggingEnabled" not in s3.get_bucket_logging(Bucket=bucket)
    s3.put_bucket_logging(Bucket=bucket, BucketLoggingStatus=status("default"))


@pytest.mark.parametrize(
    "query", ["next-year", "Tagging", "append&position=4", "uploadid=1&partnumber=1", "versionid=1"]
)
def test_an_unknown_subresource_is_not_taken_for_the_plain_operation(
    s3_node: S3Node, s3: Any, bucket: str, target: str, query: str
) -> None:
    s3.put_object(Bucket=bucket, Key="key", Body=b"kept")
    for method, path in (
        ("PUT", f"/{bucket}/key"),
        ("DELETE", f"/{bucket}/key"),
        ("GET", f"/{bucket}"),
        ("DELETE", f"/{target}"),
        ("PUT", f"/{bucket}-new"),
    ):
        reply = s3_node.main.raw(method, path, query)
        assert (reply.status, reply.code) == NOT_IMPLEMENTED, (method, path)
    assert s3_node.main.raw("GET", f"/{bucket}/key", query).body == b"kept"


@pytest.mark.parametrize(
    ("method", "key", "query", "meant"),
    [
        ("PUT", "/key", "taging=true", "tagging"),
        ("DELETE", "/key", "versonId=abc", "versionId"),
        ("DELETE", "/key", "version=abc", "versionId"),
        ("DELETE", "/key", "upload-id=abc", "uploadId"),
        ("DELETE", "", "lifecyle=true", "lifecycle"),
        ("DELETE", "", "lifecyle", "lifecycle"),
    ],
)
def test_a_misspelled_parameter_changes_nothing(
    s3_node: S3Node, s3: Any, bucket: str, *, method: str, key: str, query: str, meant: str
) -> None:
    s3.put_object(Bucket=bucket, Key="key", Body=b"kept")
    reply = s3_node.main.raw(method, f"/{bucket}{key}", query)
    assert (reply.status, f"Did you mean {meant}?" in reply.body.decode()) == (501, True)
    assert s3.get_object(Bucket=bucket, Key="key")["Body"].read() == b"kept"


@pytest.mark.parametrize("query", ["x-id=PutObject", "v=2", "uploaded-by=bea", "x-amz-meta-note=", "content-type="])
def test_parameters_that_clients_add_are_ignored(s3_node: S3Node, bucket: str, query: str) -> None:
    assert s3_node.main.raw("PUT", f"/{bucket}/key", query, body=b"new").status == 200
    assert s3_node.main.raw("GET", f"/{bucket}", f"{query}&prefix=&delimiter=&marker=").xml.findtext(".//Key") == "key"
    assert s3_node.main.raw("DELETE", f"/{bucket}/key", query).status == 204


def test_a_part_cannot_be_read_and_an_abort_takes_no_condition(s3: Any, bucket: str) -> None:
    upload = {"Bucket": bucket, "Key": "key"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    s3.upload_part(**upload, PartNumber=1, Body=b"part")
    assert refusal(s3.get_part, **upload, PartNumber=1) == NOT_IMPLEMENTED
    assert (
        refusal(s3.abort_multipart_upload, **upload, IfMatchInitiatedTime=datetime(2020, 1, 1, tzinfo=UTC))
        == NOT_IMPLEMENTED
    )
    assert len(s3.list_parts(**upload)["Parts"]) == 1
