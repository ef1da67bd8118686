"""Condition keys decide real requests, and a policy with a key that cannot be evaluated is refused."""

from __future__ import annotations

import json
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest
from botocore.exceptions import ClientError

from tests.support.bucket_policies import hold_policy, statement
from tests.support.identities import allow, document, name, new_user, trust
from tests.support.requests.archives import tar_of
from tests.support.requests.upload_form import form_body, post
from tests.support.s3_node import App, S3Node, refusal

DENIED = (403, "AccessDenied")


def deny(action: str, operator: str, key: str, value: str, **more: Any) -> dict[str, Any]:
    return allow(action, Effect="Deny", Condition={operator: {key: value}, **more})


def denied_user(node: S3Node, *statements: dict[str, Any]) -> App:
    """Return a user who may do everything except what the statements deny."""
    return new_user(node, document(allow("*"), *statements))[1]


def status(url: str, method: str = "GET") -> int:
    try:
        with urlopen(Request(url, method=method), timeout=60) as reply:
            return int(reply.status)
    except HTTPError as error:
        with error:
            return error.code


def presigned(app: App, bucket: str, version: str = "s3v4") -> str:
    return str(app.s3(signature_version=version).generate_presigned_url("get_object", {"Bucket": bucket, "Key": "k"}))


@pytest.mark.parametrize(
    ("operator", "key", "value", "statuses"),
    [
        ("StringEquals", "s3:authType", "REST-QUERY-STRING", (200, 403, 403)),
        ("StringNotEquals", "s3:authType", "REST-QUERY-STRING", (403, 200, 200)),
        ("StringNotEquals", "s3:signatureversion", "AWS4-HMAC-SHA256", (200, 200, 403)),
        ("StringEquals", "s3:x-amz-content-sha256", "UNSIGNED-PAYLOAD", (200, 403, 403)),
        ("NumericGreaterThan", "s3:signatureAge", "600000", (200, 200, 403)),
        ("NumericLessThan", "s3:signatureAge", "600000", (200, 403, 403)),
        ("StringNotEquals", "aws:ResourceAccount", "${aws:PrincipalAccount}", (200, 200, 200)),
        ("StringEquals", "s3:ResourceAccount", "default", (403, 403, 403)),
        ("StringNotEquals", "aws:RequestedRegion", "us-east-1", (200, 200, 200)),
        ("Bool", "aws:ViaAWSService", "false", (403, 403, 403)),
        ("StringNotEquals", "aws:SourceVpce", "vpce-1", (403, 403, 403)),
        ("StringEquals", "aws:SourceVpce", "vpce-1", (200, 200, 200)),
    ],
)
def test_how_a_request_is_signed(
    s3_node: S3Node, s3: Any, bucket: str, *, operator: str, key: str, value: str, statuses: tuple[int, ...]
) -> None:
    """The statuses are those of a signed header, a presigned URL of Version 4, and one of Version 2."""
    s3.put_object(Bucket=bucket, Key="k")
    user = denied_user(s3_node, deny("s3:*", operator, key, value))
    by_header = user.raw("GET", f"/{bucket}/k").status
    assert (by_header, status(presigned(user, bucket)), status(presigned(user, bucket, "s3"))) == statuses


@pytest.mark.parametrize(
    ("operator", "key", "value", "statuses"),
    [
        ("StringEquals", "s3:authType", "POST", (403, 403)),
        ("StringNotEquals", "s3:signatureversion", "AWS4-HMAC-SHA256", (204, 403)),
        ("NumericGreaterThan", "s3:signatureAge", "600000", (204, 403)),
        ("NumericLessThan", "s3:signatureAge", "600000", (403, 403)),
        ("StringEquals", "s3:x-amz-content-sha256", "UNSIGNED-PAYLOAD", (403, 403)),
    ],
)
def test_how_a_form_is_signed(
    s3_node: S3Node, bucket: str, *, operator: str, key: str, value: str, statuses: tuple[int, ...]
) -> None:
    """The statuses are those of a form of Version 4 and one of Version 2."""
    user = denied_user(s3_node, deny("s3:PutObject", operator, key, value))
    forms = [user.s3(signature_version=version).generate_presigned_post(bucket, "k") for version in ("s3v4", "s3")]
    assert tuple(post(s3_node.nobody, bucket, form_body(form["fields"], b"x")).status for form in forms) == statuses


def test_the_resource_account_is_the_owner_of_the_bucket(s3_node: S3Node, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="k")
    hold_policy(
        s3_node,
        bucket,
        statement(bucket, "s3:GetObject", Condition={"StringEquals": {"aws:ResourceAccount": "default"}}),
        statement(bucket, "s3:PutObject", Condition={"StringEquals": {"aws:ResourceAccount": "other"}}),
    )
    assert s3_node.other.raw("GET", f"/{bucket}/k").status == 200
    assert s3_node.other.raw("PUT", f"/{bucket}/k").status == 403


@pytest.mark.parametrize(("lowest", "through_tls"), [("1.2", 200), ("1.3", 403)])
def test_the_tls_version_is_that_of_the_proxy(s3_node: S3Node, bucket: str, lowest: str, through_tls: int) -> None:
    user = denied_user(s3_node, deny("s3:*", "NumericLessThan", "s3:TlsVersion", lowest))
    assert user.raw("GET", f"/{bucket}", headers={"X-Forwarded-Proto": "https"}).status == through_tls
    assert user.raw("GET", f"/{bucket}").status == 200


def test_write_once(s3_node: S3Node, s3: Any, bucket: str) -> None:
    unconditional = {"Null": {"s3:if-none-match": "true"}, "Bool": {"s3:ObjectCreationOperation": "true"}}
    hold_policy(s3_node, bucket, statement(bucket, "s3:PutObject", Effect="Deny", Condition=unconditional))
    s3.put_object(Bucket=bucket, Key="k", Body=b"first", IfNoneMatch="*")
    assert refusal(s3.put_object, Bucket=bucket, Key="k") == DENIED
    assert refusal(s3.put_object, Bucket=bucket, Key="k", IfNoneMatch='"another"') == DENIED
    assert refusal(s3.put_object, Bucket=bucket, Key="k", IfNoneMatch="*") == (412, "PreconditionFailed")
    assert refusal(s3.copy_object, Bucket=bucket, Key="copy", CopySource=f"{bucket}/k") == DENIED

    upload = {"Bucket": bucket, "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    parts = {"Parts": [{"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=b"x")["ETag"]}]}
    assert refusal(s3.complete_multipart_upload, **upload, MultipartUpload=parts) == DENIED
    s3.complete_multipart_upload(**upload, MultipartUpload=parts, IfNoneMatch="*")

    archive = tar_of({"k": b"second"}, records={"minio.metadata.if-none-match": '"another"'})
    extract = {"Metadata": {"snowball-auto-extract": "true"}, "IfNoneMatch": "*"}
    assert refusal(s3.put_object, Bucket=bucket, Key="a.tar", Body=archive, **extract) == DENIED
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"first"


def test_changes_must_name_the_etag(s3_node: S3Node, s3: Any, bucket: str) -> None:
    [etag] = {s3.put_object(Bucket=bucket, Key=key, Body=b"x")["ETag"] for key in "abc"}
    statements = [deny(action, "Null", "s3:if-match", "true") for action in ("s3:PutObject", "s3:DeleteObject")]
    app = denied_user(s3_node, *statements)
    user = app.s3()
    assert refusal(user.put_object, Bucket=bucket, Key="a") == DENIED
    assert refusal(user.put_object, Bucket=bucket, Key="a", IfMatch="*") == DENIED
    user.put_object(Bucket=bucket, Key="a", Body=b"x", IfMatch=etag)
    rename = {"x-amz-rename-source": "b", "If-Match": etag}
    assert app.raw("PUT", f"/{bucket}/a", "renameObject", headers=rename).status == 403
    assert refusal(user.delete_object, Bucket=bucket, Key="a") == DENIED
    user.delete_object(Bucket=bucket, Key="a", IfMatch=etag)
    result = user.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "b", "ETag": etag}, {"Key": "c"}]})
    assert [each["Key"] for each in result["Deleted"]] == ["b"]
    assert [(each["Key"], each["Code"]) for each in result["Errors"]] == [("c", "AccessDenied")]


def in_days(days: float) -> datetime:
    return datetime.now(UTC) + timedelta(days=days)


@pytest.mark.parametrize(
    ("operator", "key", "value", "mode", "days"),
    [
        ("NumericGreaterThan", "s3:object-lock-remaining-retention-days", "10", "GOVERNANCE", 10.1),
        ("DateGreaterThan", "s3:object-lock-retain-until-date", in_days(30).isoformat(), "GOVERNANCE", 31),
        ("StringEquals", "s3:object-lock-mode", "COMPLIANCE", "COMPLIANCE", 10),
    ],
    ids=["days", "date", "mode"],
)
def test_retention_in_headers_and_in_the_body(
    s3_node: S3Node, locked: str, *, operator: str, key: str, value: str, mode: str, days: float
) -> None:
    user = denied_user(s3_node, deny("s3:PutObjectRetention", operator, key, value)).s3()
    address = {"Bucket": locked, "Key": "k"}
    user.put_object(**address, ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate=in_days(1))
    user.put_object_retention(**address, Retention={"Mode": "GOVERNANCE", "RetainUntilDate": in_days(10)})
    too_much = {"Mode": mode, "RetainUntilDate": in_days(days)}
    assert refusal(user.put_object_retention, **address, Retention=too_much) == DENIED
    headers = {"ObjectLockMode": mode, "ObjectLockRetainUntilDate": in_days(days)}
    assert refusal(user.put_object, **address, **headers) == DENIED
    assert refusal(user.create_multipart_upload, **address, **headers) == DENIED
    assert refusal(user.copy_object, Bucket=locked, Key="copy", CopySource=f"{locked}/k", **headers) == DENIED


def test_an_allow_may_depend_on_the_body(s3_node: S3Node, s3: Any, locked: str) -> None:
    s3.put_object(Bucket=locked, Key="k")
    only_on = allow("s3:PutObjectLegalHold", Condition={"StringEquals": {"s3:object-lock-legal-hold": "ON"}})
    app = new_user(s3_node, document(only_on))[1]
    app.s3().put_object_legal_hold(Bucket=locked, Key="k", LegalHold={"Status": "ON"})
    off, claim = b"<LegalHold><Status>OFF</Status></LegalHold>", {"x-amz-object-lock-legal-hold": "ON"}
    assert app.raw("PUT", f"/{locked}/k", "legal-hold", headers=claim, body=off).status == 403
    assert s3.get_object_legal_hold(Bucket=locked, Key="k")["LegalHold"] == {"Status": "ON"}


def test_delegated_administration(s3_node: S3Node) -> None:
    root = s3_node.main.client("iam")
    boundary = root.create_policy(PolicyName=name("bound"), PolicyDocument=document(allow("s3:*")))["Policy"]["Arn"]
    reading = "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"
    bounded = {"iam:PermissionsBoundary": boundary}
    policy = document(
        allow("iam:CreateUser", Condition={"StringEquals": {**bounded, "aws:RequestTag/team": "a"}}),
        allow("iam:AttachUserPolicy", Condition={"StringEquals": {**bounded, "iam:PolicyARN": reading}}),
        allow("iam:GetUser", Condition={"StringEquals": {"aws:ResourceTag/team": "a"}}),
    )
    own_name, app = new_user(s3_node, policy)
    iam, user, tags = app.client("iam"), name("user"), [{"Key": "team", "Value": "a"}]
    assert refusal(iam.create_user, UserName=user, Tags=tags) == DENIED
    assert refusal(iam.create_user, UserName=user, PermissionsBoundary=boundary) == DENIED
    iam.create_user(UserName=user, PermissionsBoundary=boundary, Tags=tags)
    iam.attach_user_policy(UserName=user, PolicyArn=reading)
    assert refusal(iam.attach_user_policy, UserName=user, PolicyArn=boundary) == DENIED
    assert refusal(iam.attach_user_policy, UserName=own_name, PolicyArn=reading) == DENIED
    assert iam.get_user(UserName=user)["User"]["UserName"] == user
    assert refusal(iam.get_user, UserName=own_name) == DENIED


def test_every_kind_of_policy_refuses_an_unknown_key(s3_node: S3Node, s3: Any, bucket: str) -> None:
    typo = {"Condition": {"Bool": {"aws:SecureTransprot": "false"}}}
    policy, anybody = document(allow("s3:*", **typo)), {"AWS": "default"}
    iam, sts = s3_node.main.client("iam"), s3_node.main.client("sts")
    user, _ = new_user(s3_node)
    role = iam.create_role(RoleName=name("role"), AssumeRolePolicyDocument=trust(anybody))["Role"]
    managed = iam.create_policy(PolicyName=name("policy"), PolicyDocument=document(allow("s3:*")))["Policy"]["Arn"]
    attempts: list[Callable[[], Any]] = [
        lambda: s3.put_bucket_policy(
            Bucket=bucket, Policy=json.dumps({"Statement": statement(bucket, "s3:*", **typo)})
        ),
        lambda: iam.put_user_policy(UserName=user, PolicyName="p", PolicyDocument=policy),
        lambda: iam.create_policy(PolicyName=name("policy"), PolicyDocument=policy),
        lambda: iam.create_policy_version(PolicyArn=managed, PolicyDocument=policy),
        lambda: iam.create_role(RoleName=name("role"), AssumeRolePolicyDocument=trust(anybody, **typo)),
        lambda: iam.update_assume_role_policy(RoleName=role["RoleName"], PolicyDocument=trust(anybody, **typo)),
        lambda: sts.assume_role(RoleArn=role["Arn"], RoleSessionName="session", Policy=policy),
    ]
    for attempt in attempts:
        with pytest.raises(ClientError, match=r"MalformedPolicy.*'aws:SecureTransprot'.*mean aws:SecureTransport\?"):
            attempt()
