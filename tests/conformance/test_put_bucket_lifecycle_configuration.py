from __future__ import annotations

from datetime import UTC, datetime, timedelta
from email.utils import parsedate_to_datetime
from typing import Any

from tests.support.s3_node import S3Node, refusal
from tests.support.waiting import wait_until


def put(s3: Any, bucket: str, *rules: dict[str, Any], **arguments: Any) -> dict[str, Any]:
    reply: dict[str, Any] = s3.put_bucket_lifecycle_configuration(
        Bucket=bucket, LifecycleConfiguration={"Rules": list(rules)}, **arguments
    )
    return reply


def rule(days: int = 1, prefix: str = "", name: str = "r", **changes: Any) -> dict[str, Any]:
    return {"ID": name, "Status": "Enabled", "Filter": {"Prefix": prefix}, "Expiration": {"Days": days}, **changes}


def announced(s3: Any, bucket: str, key: str) -> str:
    """What a read says once every worker knows the rules."""
    expiration: str = wait_until(
        lambda: s3.head_object(Bucket=bucket, Key=key).get("Expiration"), "the worker heard of the rules"
    )
    return expiration


def test_objects_say_when_they_expire(s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="logs/1", Body=b"x")
    assert "Expiration" not in s3.head_object(Bucket=bucket, Key="logs/1")
    put(s3, bucket, rule(30, "logs/", "after 30 days"), rule(2, "logs/2", "soon"))
    midnight = datetime.now(UTC).replace(hour=0, minute=0, second=0, microsecond=0)
    date, _, name = announced(s3, bucket, "logs/1").partition('", ')
    assert parsedate_to_datetime(date.removeprefix('expiry-date="')) == midnight + timedelta(days=31)
    assert name == 'rule-id="after 30 days"'
    assert 'rule-id="soon"' in s3.put_object(Bucket=bucket, Key="logs/2", Body=b"x")["Expiration"]
    assert 'rule-id="after 30 days"' in s3.get_object(Bucket=bucket, Key="logs/1")["Expiration"]
    copied = s3.copy_object(Bucket=bucket, Key="logs/3", CopySource=f"{bucket}/logs/1")
    assert 'rule-id="after 30 days"' in copied["Expiration"]
    assert "Expiration" not in s3.put_object(Bucket=bucket, Key="other", Body=b"x")
    assert "Expiration" not in s3.head_object(Bucket=bucket, Key="logs/1", VersionId="null")


def test_uploads_say_when_they_are_aborted(s3: Any, bucket: str) -> None:
    aborting = {"ID": "a week", "Status": "Enabled", "Filter": {}}
    put(s3, bucket, aborting | {"AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 7}})
    midnight = datetime.now(UTC).replace(hour=0, minute=0, second=0, microsecond=0)
    upload_id = s3.create_multipart_upload(Bucket=bucket, Key="k")["UploadId"]
    address = {"Bucket": bucket, "Key": "k", "UploadId": upload_id}
    wait_until(lambda: "AbortDate" in s3.list_parts(**address), "the worker heard of the rules")
    for reply in (s3.list_parts(**address), s3.create_multipart_upload(Bucket=bucket, Key="k")):
        assert (reply["AbortDate"], reply["AbortRuleId"]) == (midnight + timedelta(days=8), "a week")


def test_rules_are_replaced_as_a_whole(s3: Any, bucket: str) -> None:
    put(s3, bucket, rule(name="first"), rule(name="second"))
    reply = put(s3, bucket, rule(name="third"), TransitionDefaultMinimumObjectSize="varies_by_storage_class")
    assert reply["TransitionDefaultMinimumObjectSize"] == "varies_by_storage_class"
    assert [each["ID"] for each in s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"]] == ["third"]


def test_refusals(s3_node: S3Node, s3: Any, bucket: str) -> None:
    def refused(*rules: dict[str, Any], **arguments: Any) -> tuple[int, str]:
        configuration = {"Rules": list(rules)}
        return refusal(
            s3.put_bucket_lifecycle_configuration, Bucket=bucket, LifecycleConfiguration=configuration, **arguments
        )

    assert refused(rule(Status="enabled")) == (400, "MalformedXML")
    assert refused() == (400, "MalformedXML")
    assert refused(rule(0)) == (400, "InvalidArgument")
    assert refused(rule(), rule()) == (400, "InvalidArgument")
    assert refused({"Status": "Enabled", "Filter": {}}) == (400, "InvalidRequest")
    assert refused(rule(), TransitionDefaultMinimumObjectSize="tiny") == (400, "InvalidRequest")
    early = {"Days": 29, "StorageClass": "STANDARD_IA"}
    assert refused(rule(99, Transitions=[early])) == (400, "InvalidArgument")
    arguments = {"LifecycleConfiguration": {"Rules": [rule()]}}
    other = s3_node.other.s3()
    assert refusal(other.put_bucket_lifecycle_configuration, Bucket=bucket, **arguments) == (403, "AccessDenied")
    missing = {"Bucket": "there-is-no-such-bucket", **arguments}
    assert refusal(s3.put_bucket_lifecycle_configuration, **missing) == (404, "NoSuchBucket")
    assert s3_node.main.raw("PUT", f"/{bucket}", "lifecycle").code == "MissingRequestBodyError"
    assert refusal(s3.get_bucket_lifecycle_configuration, Bucket=bucket) == (404, "NoSuchLifecycleConfiguration")


def test_an_unknown_element_is_named(s3_node: S3Node, bucket: str) -> None:
    expiration = "<Expiration><Days>30</Days><OnlyOnWeekends>true</OnlyOnWeekends></Expiration>"
    body = (
        f"<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/>{expiration}</Rule></LifecycleConfiguration>"
    )
    reply = s3_node.main.raw("PUT", f"/{bucket}", "lifecycle", body=body.encode())
    assert reply.code == "MalformedXML"
    assert "<Expiration> cannot contain <OnlyOnWeekends>" in (reply.xml.findtext("Message") or "")
