from __future__ import annotations

import json
from typing import Any

import pytest

from tests.support.bucket_policies import hold_policy, statement
from tests.support.requests.upload_form import form_body, post
from tests.support.s3_node import S3Node, refusal


def test_others_are_let_in_and_kept_out(s3_node: S3Node, s3: Any, bucket: str) -> None:
    for key in ("open/a", "closed/a"):
        s3.put_object(Bucket=bucket, Key=key, Body=key.encode())
    hold_policy(
        s3_node,
        bucket,
        statement(bucket, "s3:GetObject"),
        statement(bucket, "s3:*", "/closed/*", Effect="Deny"),
    )
    for client in (s3_node.nobody.s3(), s3_node.other.s3()):
        assert client.get_object(Bucket=bucket, Key="open/a")["Body"].read() == b"open/a"
        assert refusal(client.get_object, Bucket=bucket, Key="closed/a") == (403, "AccessDenied")
        assert refusal(client.put_object, Bucket=bucket, Key="open/a") == (403, "AccessDenied")
        assert refusal(client.list_objects_v2, Bucket=bucket) == (403, "AccessDenied")
    assert refusal(s3.get_object, Bucket=bucket, Key="closed/a") == (403, "AccessDenied")
    assert refusal(s3.delete_object, Bucket=bucket, Key="closed/a") == (403, "AccessDenied")


def test_where_requests_come_from(s3_node: S3Node, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="a", Body=b"x")
    condition = {"IpAddress": {"aws:SourceIp": ["192.0.2.0/24", "2001:db8::/32"]}}
    hold_policy(s3_node, bucket, statement(bucket, "s3:GetObject", Condition=condition))
    assert s3_node.nobody.raw("GET", f"/{bucket}/a").status == 403
    for address, status in (("192.0.2.7", 200), ("198.51.100.7", 403), ("2001:db8::7", 200)):
        headers = {"X-Forwarded-For": address}
        assert s3_node.nobody.raw("GET", f"/{bucket}/a", headers=headers).status == status


def test_only_encrypted_connections(s3_node: S3Node, s3: Any, bucket: str) -> None:
    insecure = {"Bool": {"aws:SecureTransport": "false"}}
    hold_policy(s3_node, bucket, statement(bucket, "s3:*", Effect="Deny", Condition=insecure))
    assert refusal(s3.put_object, Bucket=bucket, Key="a") == (403, "AccessDenied")
    through_tls = {"X-Forwarded-Proto": "https"}
    assert s3_node.main.raw("PUT", f"/{bucket}/a", headers=through_tls, body=b"x").status == 200


def test_forms_are_judged_by_their_fields(s3_node: S3Node, s3: Any, bucket: str) -> None:
    unencrypted = {"Null": {"s3:x-amz-server-side-encryption": "true"}}
    hold_policy(s3_node, bucket, statement(bucket, "s3:PutObject", Effect="Deny", Condition=unencrypted))
    for said, status in (({}, 403), ({"x-amz-server-side-encryption": "AES256"}, 204)):
        fields = s3.generate_presigned_post(bucket, "cat", Fields=said, Conditions=[said] if said else [])["fields"]
        assert post(s3_node.nobody, bucket, form_body(fields, b"x")).status == status


@pytest.mark.parametrize(
    ("document", "message"),
    [
        ("", "Policies must be valid JSON and the first byte must be '{'"),
        ('{\n"Id" 1}', "This policy contains invalid Json at line 2, column 6: expecting ':' delimiter"),
        ('{"Statement": []}', "Could not parse the policy: Statement is empty!"),
        (
            json.dumps({"Statement": statement("some-other-bucket", "s3:GetObject")}),
            "Policy has invalid resource: arn:aws:s3:::some-other-bucket/* is not arn:aws:s3:::BUCKET or below "
            "arn:aws:s3:::BUCKET/",
        ),
    ],
)
def test_what_is_no_policy(s3_node: S3Node, bucket: str, document: str, message: str) -> None:
    reply = s3_node.main.raw("PUT", f"/{bucket}", "policy", body=document.encode())
    expected = message.replace("BUCKET", bucket)
    assert (reply.status, reply.code, reply.xml.findtext("Message")) == (400, "MalformedPolicy", expected)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_policy_as_windows_saves_it(s3_node: S3Node, s3: Any, bucket: str, encoding: str) -> None:
    policy = json.dumps({"Statement": statement(bucket, "s3:GetObject", Sid="Größe")}, ensure_ascii=False)
    assert s3_node.main.raw("PUT", f"/{bucket}", "policy", body=policy.encode(encoding)).status == 204
    assert s3.get_bucket_policy(Bucket=bucket)["Policy"] == policy


def test_a_policy_is_no_longer_than_20_kib(s3_node: S3Node, bucket: str) -> None:
    listed = [f"arn:aws:s3:::{bucket}/{number}" for number in range(600)]
    document = json.dumps({"Statement": statement(bucket, "s3:GetObject", Resource=listed)})
    reply = s3_node.main.raw("PUT", f"/{bucket}", "policy", body=document.encode())
    assert (reply.status, reply.code) == (400, "MalformedPolicy")


def test_refusals(s3_node: S3Node, s3: Any, bucket: str) -> None:
    policy = json.dumps({"Statement": statement(bucket, "s3:*")})
    assert refusal(s3_node.other.s3().put_bucket_policy, Bucket=bucket, Policy=policy) == (403, "AccessDenied")
    absent = {"Bucket": "there-is-no-such-bucket", "Policy": policy}
    assert refusal(s3.put_bucket_policy, **absent) == (404, "NoSuchBucket")
    hold_policy(s3_node, bucket, statement(bucket, "s3:*", "*"))
    assert refusal(s3_node.other.s3().put_bucket_policy, Bucket=bucket, Policy=policy) == (405, "MethodNotAllowed")
