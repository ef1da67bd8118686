from __future__ import annotations

import json
import re
from collections.abc import Callable
from typing import Any

import pytest
from botocore.exceptions import ClientError

from tests.support.bucket_logs import flush, let_logs_in, lines_of, log_into
from tests.support.identities import settles
from tests.support.s3_node import S3Node, refusal
from tests.support.waiting import wait_until


def on(target: str, prefix: str = "log/", **more: Any) -> dict[str, Any]:
    return {"LoggingEnabled": {"TargetBucket": target, "TargetPrefix": prefix, **more}}


def test_it_is_switched_on_changed_and_off(s3: Any, bucket: str, new_bucket: Callable[..., str]) -> None:
    target = new_bucket()
    let_logs_in(s3, target)
    s3.put_bucket_logging(Bucket=bucket, BucketLoggingStatus=on(target))
    assert s3.get_bucket_logging(Bucket=bucket)["LoggingEnabled"] == {
        "TargetBucket": target,
        "TargetPrefix": "log/",
        "TargetObjectKeyFormat": {"SimplePrefix": {}},
    }
    by_day = {"PartitionedPrefix": {"PartitionDateSource": "EventTime"}}
    s3.put_bucket_logging(Bucket=bucket, BucketLoggingStatus=on(target, TargetObjectKeyFormat=by_day))
    assert s3.get_bucket_logging(Bucket=bucket)["LoggingEnabled"]["TargetObjectKeyFormat"] == by_day
    s3.put_bucket_logging(Bucket=bucket, BucketLoggingStatus={})
    assert "LoggingEnabled" not in s3.get_bucket_logging(Bucket=bucket)


def test_logs_are_delivered_when_they_are_due(
    s3_node: S3Node, s3: Any, bucket: str, new_bucket: Callable[..., str]
) -> None:
    target = new_bucket()
    let_logs_in(s3, target)
    log_into(s3_node.main, bucket, target, "<ObjectRollTime>1</ObjectRollTime>")

    def delivered() -> str:
        s3.head_bucket(Bucket=bucket)
        contents = s3.list_objects_v2(Bucket=target).get("Contents", [])
        return contents[0]["Key"] if contents else ""

    key = wait_until(delivered, "a log was delivered")
    assert re.fullmatch(r"log/\d{4}-\d\d-\d\d-\d\d-\d\d-\d\d-[0-9A-F]{16}", key)
    assert any(line[6] == "REST.HEAD.BUCKET" for line in lines_of(s3, target, key))


def test_the_target_may_let_logs_in_later(
    s3_node: S3Node, s3: Any, bucket: str, new_bucket: Callable[..., str]
) -> None:
    """Terraform makes the policy and the logging of a bucket in no fixed order."""
    target = new_bucket()
    s3.put_bucket_logging(Bucket=bucket, BucketLoggingStatus=on(target))
    assert s3_node.main.raw("POST", f"/{bucket}", "logging").code == "AccessDenied"
    let_logs_in(s3, target)
    wait_until(lambda: s3_node.main.raw("POST", f"/{bucket}", "logging").status == 200, "every worker knows the policy")
    assert s3.list_objects_v2(Bucket=target)["KeyCount"]


def test_a_bucket_of_others_must_let_logs_in(s3_node: S3Node, s3: Any, bucket: str) -> None:
    other, target = s3_node.other.s3(), f"logs-of-others-{bucket[-8:]}"
    other.create_bucket(Bucket=target)
    wanted = {"Bucket": bucket, "BucketLoggingStatus": on(target)}
    assert refusal(s3.put_bucket_logging, **wanted) == (403, "AccessDenied")
    let_logs_in(other, target, prefix="elsewhere/")
    assert refusal(s3.put_bucket_logging, **wanted) == (403, "AccessDenied")
    let_logs_in(other, target, source="another-bucket")
    assert refusal(s3.put_bucket_logging, **wanted) == (403, "AccessDenied")
    assert "LoggingEnabled" not in s3.get_bucket_logging(Bucket=bucket)
    let_logs_in(other, target)
    wait_until(lambda: _accepted(s3, **wanted), "every worker knows the policy")


def _accepted(s3: Any, **wanted: Any) -> bool:
    try:
        return bool(s3.put_bucket_logging(**wanted))
    except ClientError:
        return False


@pytest.mark.parametrize("prefix", ["x" * 989, "x" * 6000, "ü" * 500, "_anvil/"])
def test_prefixes_whose_logs_nobody_could_delete(
    s3: Any, bucket: str, new_bucket: Callable[..., str], prefix: str
) -> None:
    target = new_bucket(ACL="log-delivery-write")
    wanted = {"Bucket": bucket, "BucketLoggingStatus": on(target, prefix)}
    assert refusal(s3.put_bucket_logging, **wanted) == (400, "InvalidArgument")


def test_a_bucket_that_is_its_own_target_can_be_deleted(s3: Any, new_bucket: Callable[..., str]) -> None:
    bucket = new_bucket(ACL="log-delivery-write")
    s3.put_bucket_encryption(
        Bucket=bucket,
        ServerSideEncryptionConfiguration={
            "Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]
        },
    )
    s3.put_bucket_logging(Bucket=bucket, BucketLoggingStatus=on(bucket))
    s3.head_bucket(Bucket=bucket)
    s3.delete_bucket(Bucket=bucket)


def test_an_acl_lets_logs_in(s3: Any, bucket: str, new_bucket: Callable[..., str]) -> None:
    s3.put_bucket_logging(Bucket=bucket, BucketLoggingStatus=on(new_bucket(ACL="log-delivery-write")))
    assert "LoggingEnabled" in s3.get_bucket_logging(Bucket=bucket)


def test_targets_that_cannot_be(s3_node: S3Node, s3: Any, bucket: str, new_bucket: Callable[..., str]) -> None:
    target, third = new_bucket(), new_bucket()
    for name in (bucket, target, third):
        let_logs_in(s3, name)
    nowhere = on("there-is-no-such-bucket")
    assert refusal(s3.put_bucket_logging, Bucket=bucket, BucketLoggingStatus=nowhere) == (
        400,
        "InvalidTargetBucketForLogging",
    )
    s3.put_bucket_encryption(
        Bucket=target,
        ServerSideEncryptionConfiguration={
            "Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms"}}]
        },
    )
    assert refusal(s3.put_bucket_logging, Bucket=bucket, BucketLoggingStatus=on(target)) == (400, "InvalidArgument")
    s3.put_bucket_request_payment(Bucket=third, RequestPaymentConfiguration={"Payer": "Requester"})
    assert refusal(s3.put_bucket_logging, Bucket=bucket, BucketLoggingStatus=on(third)) == (400, "InvalidArgument")
    assert refusal(s3_node.other.s3().put_bucket_logging, Bucket=bucket, BucketLoggingStatus={}) == (
        403,
        "AccessDenied",
    )


@pytest.mark.parametrize(
    "inside",
    [
        "<TargetBucket>a-bucket</TargetBucket>",
        "<TargetBucket>a-bucket</TargetBucket><TargetPrefix/><LoggingType>Neither</LoggingType>",
        "<TargetBucket>a-bucket</TargetBucket><TargetPrefix/><ObjectRollTime>-1</ObjectRollTime>",
        "<TargetBucket>a-bucket</TargetBucket><TargetPrefix/><TargetObjectKeyFormat><PartitionedPrefix>"
        "<PartitionDateSource>Never</PartitionDateSource></PartitionedPrefix></TargetObjectKeyFormat>",
    ],
    ids=["no prefix", "type", "time", "date"],
)
def test_malformed_documents(s3_node: S3Node, bucket: str, inside: str) -> None:
    document = f"<BucketLoggingStatus><LoggingEnabled>{inside}</LoggingEnabled></BucketLoggingStatus>"
    reply = s3_node.main.raw("PUT", f"/{bucket}", "logging", body=document.encode())
    assert (reply.status, reply.code) == (400, "MalformedXML")


def test_a_deny_of_the_target_wins_over_its_acl(
    s3_node: S3Node, s3: Any, bucket: str, new_bucket: Callable[..., str]
) -> None:
    target = new_bucket(ACL="log-delivery-write")
    s3.put_bucket_logging(Bucket=bucket, BucketLoggingStatus=on(target))
    wait_until(lambda: s3_node.main.raw("POST", f"/{bucket}", "logging").status == 200, "the ACL lets logs in")
    service = {"Service": "logging.s3.amazonaws.com"}
    deny = {"Effect": "Deny", "Principal": service, "Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{target}/*"}
    s3.put_bucket_policy(Bucket=target, Policy=json.dumps({"Version": "2012-10-17", "Statement": [deny]}))
    wait_until(lambda: s3_node.main.raw("POST", f"/{bucket}", "logging").code == "AccessDenied", "the Deny applies")


def test_logs_do_not_follow_the_targets_name_into_another_tenant(
    s3_node: S3Node, s3: Any, bucket: str, new_bucket: Callable[[], str]
) -> None:
    target, other = new_bucket(), s3_node.other.s3()
    log_into(s3_node.main, bucket, target)
    s3.delete_bucket(Bucket=target)
    other.create_bucket(Bucket=target)
    let_logs_in(other, target)
    settles(s3_node.other, "GET", f"/{target}", 200, "policy")
    s3.put_object(Bucket=bucket, Key="private-name", Body=b"x")
    refused = s3_node.main.raw("POST", f"/{bucket}", "logging")
    assert (refused.status, b"another tenant has created it" in refused.body) == (403, True)
    assert other.list_objects_v2(Bucket=target)["KeyCount"] == 0

    log_into(s3_node.main, bucket, target)  # The owner now chooses the other tenant's bucket.
    assert flush(s3_node.main, bucket)


@pytest.mark.parametrize("digits", [20, 5000])
def test_a_huge_number_with_leading_zeros_is_rejected(s3_node: S3Node, bucket: str, digits: int) -> None:
    document = (
        "<BucketLoggingStatus><LoggingEnabled><TargetBucket>a-bucket</TargetBucket><TargetPrefix/>"
        f"<ObjectRollTime>{'0' * 12}{'9' * digits}</ObjectRollTime></LoggingEnabled></BucketLoggingStatus>"
    )
    reply = s3_node.main.raw("PUT", f"/{bucket}", "logging", body=document.encode())
    assert (reply.status, reply.code) == (400, "MalformedXML")
