from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest
from botocore.exceptions import ClientError

from tests.support.minio_admin import admin
from tests.support.programs.webhook_receiver import Receiver, is_signed, webhook_receiver
from tests.support.s3_node import S3Node, refusal
from tests.support.waiting import wait_until

EVERYTHING = [
    "s3:ObjectCreated:*", "s3:ObjectRemoved:*", "s3:ObjectTagging:*", "s3:LifecycleExpiration:*",
]  # fmt: skip


@dataclass(frozen=True)
class Hook:
    tenant: str
    secret: str
    receiver: Receiver

    def arn(self, service: str = "sns", name: str = "hook") -> str:
        return f"arn:aws:{service}:us-east-1:{self.tenant}:{name}"


@pytest.fixture(scope="module")
def hook(s3_node: S3Node) -> Iterator[Hook]:
    """A webhook of the main app's tenant."""
    tenant = "default"
    named = ("--tenant-name", tenant, "--webhook-name", "hook")
    with webhook_receiver() as receiver:
        issued = s3_node.manage("webhooks_create", *named, "--url", receiver.url)
        yield Hook(tenant, issued["secret"], receiver)


def topic(arn: str, *events: str, prefix: str = "", **more: Any) -> dict[str, Any]:
    rules = [{"Name": "prefix", "Value": prefix}] if prefix else []
    filtered = {"Filter": {"Key": {"FilterRules": rules}}} if rules else {}
    return {"TopicArn": arn, "Events": list(events) or ["s3:ObjectCreated:*"], **filtered, **more}


def put(s3: Any, bucket: str, **configurations: Any) -> None:
    s3.put_bucket_notification_configuration(Bucket=bucket, NotificationConfiguration=configurations)


@pytest.mark.slow
def test_events_arrive_signed_and_in_order_though_the_receiver_fails_first(s3: Any, versioned: str, hook: Hook) -> None:
    receiver = hook.receiver
    put(s3, versioned, TopicConfigurations=[topic(hook.arn(), *EVERYTHING, prefix="in/", Id="all")])
    wait_until(lambda: any(m.get("Event") == "s3:TestEvent" for m in receiver.messages), "the test event")
    receiver.answers[:] = [500, 302]
    s3.put_object(Bucket=versioned, Key="elsewhere", Body=b"not asked for")
    version = s3.put_object(Bucket=versioned, Key="in/red flower+ü.jpg", Body=b"12345")["VersionId"]
    s3.copy_object(Bucket=versioned, Key="in/copy", CopySource={"Bucket": versioned, "Key": "elsewhere"})
    s3.put_object_tagging(Bucket=versioned, Key="in/copy", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    s3.delete_object_tagging(Bucket=versioned, Key="in/copy")
    upload = s3.create_multipart_upload(Bucket=versioned, Key="in/parts")["UploadId"]
    part = {"Bucket": versioned, "Key": "in/parts", "UploadId": upload}
    etag = s3.upload_part(**part, PartNumber=1, Body=b"part")["ETag"]
    s3.complete_multipart_upload(**part, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
    s3.delete_object(Bucket=versioned, Key="in/copy")
    s3.delete_object(Bucket=versioned, Key="in/red flower+ü.jpg", VersionId=version)

    wait_until(lambda: len(receiver.told(versioned)) == 7, "all events arrived")
    assert receiver.told(versioned) == [
        ("ObjectCreated:Put", "in/red flower+ü.jpg"),
        ("ObjectCreated:Copy", "in/copy"),
        ("ObjectTagging:Put", "in/copy"),
        ("ObjectTagging:Delete", "in/copy"),
        ("ObjectCreated:CompleteMultipartUpload", "in/parts"),
        ("ObjectRemoved:DeleteMarkerCreated", "in/copy"),
        ("ObjectRemoved:Delete", "in/red flower+ü.jpg"),
    ]
    assert not receiver.answers, "it had refused before"
    assert all(path == "/events" and is_signed(hook.secret, header, body) for path, header, body in receiver.requests)
    first = next(record for record in receiver.records() if record["eventName"] == "ObjectCreated:Put")
    assert first["s3"]["bucket"]["name"] == versioned
    assert first["s3"]["configurationId"] == "all"
    assert first["s3"]["object"] | {"sequencer": ""} == {
        "key": "in/red+flower%2B%C3%BC.jpg",
        "size": 5,
        "eTag": "827ccb0eea8a706c4c34a16891f84e7b",
        "versionId": version,
        "sequencer": "",
    }


def test_a_rename_is_told_as_a_copy_and_a_delete(s3: Any, bucket: str, hook: Hook) -> None:
    s3.put_object(Bucket=bucket, Key="old")
    put(s3, bucket, TopicConfigurations=[topic(hook.arn(), *EVERYTHING)])
    s3.rename_object(Bucket=bucket, Key="new", RenameSource="old")
    wait_until(lambda: len(hook.receiver.told(bucket)) == 2, "both events arrived")
    assert hook.receiver.told(bucket) == [("ObjectCreated:Copy", "new"), ("ObjectRemoved:Delete", "old")]


def test_all_forms_are_kept_and_taken_away(s3: Any, bucket: str, hook: Hook) -> None:
    suffix = {"Key": {"FilterRules": [{"Name": "suffix", "Value": ".jpg"}]}}
    forms = {
        "TopicConfigurations": [topic(hook.arn(), "s3:ObjectCreated:Put", Id="one")],
        "QueueConfigurations": [{"QueueArn": hook.arn("sqs"), "Events": ["s3:ObjectRemoved:*"], "Id": "two"}],
        "LambdaFunctionConfigurations": [
            {
                "LambdaFunctionArn": hook.arn("lambda", "function:hook"),
                "Events": ["s3:ObjectCreated:Copy", "s3:ObjectCreated:Post"],
                "Filter": suffix,
                "Id": "three",
            }
        ],
    }
    put(s3, bucket, **forms)
    got = s3.get_bucket_notification_configuration(Bucket=bucket)
    del got["ResponseMetadata"]
    assert got == forms
    put(s3, bucket)
    assert set(s3.get_bucket_notification_configuration(Bucket=bucket)) == {"ResponseMetadata"}


def test_the_last_events_of_a_bucket_are_told(s3: Any, bucket: str, hook: Hook) -> None:
    put(s3, bucket, TopicConfigurations=[topic(hook.arn(), "s3:ObjectRemoved:*")])
    s3.put_object(Bucket=bucket, Key="last", Body=b"")
    s3.delete_object(Bucket=bucket, Key="last")
    s3.delete_bucket(Bucket=bucket)
    wait_until(lambda: ("ObjectRemoved:Delete", "last") in hook.receiver.told(bucket), "the last event")


def test_an_id_is_made_up_where_none_is_given(s3: Any, bucket: str, hook: Hook) -> None:
    put(s3, bucket, TopicConfigurations=[topic(hook.arn())])
    assert s3.get_bucket_notification_configuration(Bucket=bucket)["TopicConfigurations"][0]["Id"]


def test_a_destination_must_be_there_unless_nobody_is_to_look(s3: Any, bucket: str, hook: Hook) -> None:
    unknown = {"TopicConfigurations": [topic(hook.arn(name="nowhere"))]}
    wanted = {"Bucket": bucket, "NotificationConfiguration": unknown}
    with pytest.raises(ClientError, match=r"nowhere\. The tenant 'default' has no webhook") as caught:
        s3.put_bucket_notification_configuration(**wanted)
    assert caught.value.response["Error"]["Code"] == "InvalidArgument"
    assert "TopicConfigurations" not in s3.get_bucket_notification_configuration(Bucket=bucket)
    s3.put_bucket_notification_configuration(**wanted, SkipDestinationValidation=True)
    assert "TopicConfigurations" in s3.get_bucket_notification_configuration(Bucket=bucket)


def test_webhooks_of_other_tenants_are_not_there(s3_node: S3Node, hook: Hook) -> None:
    theirs = s3_node.other.s3()
    theirs.create_bucket(Bucket="notified-of-others")
    wanted = {"TopicConfigurations": [topic(hook.arn())]}
    answer = refusal(
        theirs.put_bucket_notification_configuration, Bucket="notified-of-others", NotificationConfiguration=wanted
    )
    assert answer == (400, "InvalidArgument")


def test_what_cannot_be_configured(s3_node: S3Node, s3: Any, bucket: str, hook: Hook) -> None:
    arn = hook.arn()

    def answer(**configurations: Any) -> tuple[int, str]:
        return refusal(
            s3.put_bucket_notification_configuration, Bucket=bucket, NotificationConfiguration=configurations
        )

    assert answer(TopicConfigurations=[topic(arn, "s3:ObjectEaten:*")]) == (400, "InvalidArgument")
    assert answer(TopicConfigurations=[topic(hook.arn("sqs"))]) == (400, "InvalidArgument")
    assert answer(TopicConfigurations=[topic(arn), topic(arn, "s3:ObjectCreated:Put", prefix="a")]) == (
        400,
        "InvalidArgument",
    )
    assert answer(EventBridgeConfiguration={}) == (501, "NotImplemented")
    reply = s3_node.main.raw("PUT", f"/{bucket}", "notification", body=b"<NotificationConfiguration><A/>")
    assert (reply.status, reply.code) == (400, "MalformedXML")
    assert refusal(
        s3_node.other.s3().put_bucket_notification_configuration, Bucket=bucket, NotificationConfiguration={}
    ) == (403, "AccessDenied")


@pytest.mark.parametrize(
    ("is_minio", "never", "sent"),
    [
        (False, "s3:Replication:OperationFailedReplication", "s3:ObjectRestore:*"),
        (True, "s3:ObjectAccessed:*", "s3:ObjectTransition:Complete"),
    ],
)
def test_a_rule_needs_an_event_that_is_sent(
    s3: Any, bucket: str, hook: Hook, *, is_minio: bool, never: str, sent: str
) -> None:
    arn = "arn:minio:sqs::hook:webhook" if is_minio else hook.arn("sqs")
    with pytest.raises(ClientError, match=r"InvalidArgument.*never sent"):
        put(s3, bucket, QueueConfigurations=[{"QueueArn": arn, "Events": [never]}])
    put(s3, bucket, QueueConfigurations=[{"QueueArn": arn, "Events": [never, sent]}])


def test_admin_info_lists_only_the_tenants_arns(s3_node: S3Node, hook: Hook) -> None:
    assert "arn:minio:sqs::hook:webhook" in admin(s3_node.main, "info")["sqsARN"]
    assert "arn:minio:sqs::hook:webhook" not in admin(s3_node.other, "info")["sqsARN"]


def test_a_webhook_as_minio_names_it(s3: Any, bucket: str, hook: Hook) -> None:
    queue = {"QueueArn": "arn:minio:sqs::hook:webhook", "Events": ["s3:ObjectCreated:*"], "Id": "1"}
    put(s3, bucket, QueueConfigurations=[queue])
    assert s3.get_bucket_notification_configuration(Bucket=bucket)["QueueConfigurations"] == [queue]
    s3.put_object(Bucket=bucket, Key="k", Body=b"1")
    wait_until(lambda: hook.receiver.told(bucket) == [("s3:ObjectCreated:Put", "k")], "the event arrived")
    with pytest.raises(ClientError, match="no webhook of this name"):
        put(s3, bucket, QueueConfigurations=[{**queue, "QueueArn": "arn:minio:sqs::other:webhook"}])


def test_an_event_names_its_caller_and_request(s3_node: S3Node, s3: Any, bucket: str, hook: Hook) -> None:
    put(s3, bucket, TopicConfigurations=[topic(hook.arn())])
    request_id = s3.put_object(Bucket=bucket, Key="key")["ResponseMetadata"]["RequestId"]
    wait_until(lambda: hook.receiver.told(bucket), "the event arrived")
    [record] = [each for each in hook.receiver.records() if each["s3"]["bucket"]["name"] == bucket]
    assert record["userIdentity"]["principalId"] == s3_node.main.access_key
    assert record["requestParameters"]["sourceIPAddress"] == "127.0.0.1"
    assert record["responseElements"]["x-amz-request-id"] == request_id
