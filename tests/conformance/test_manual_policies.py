"""The policies that the manual prints allow and prevent what their pages say."""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from tests.support.bucket_logs import flush, log_into
from tests.support.iceberg import ORDERS, SCHEMA, TABLES, Catalog, append, identifier, path_of
from tests.support.identities import allow, document, name, new_user, settles
from tests.support.manual.blocks import inline_command
from tests.support.manual.policies import printed_policy
from tests.support.s3_node import S3Node, refusal
from tests.support.waiting import wait_until

DENIED = (403, "AccessDenied")


def test_one_app_of_a_partner_reads_only_the_shared_folder(s3_node: S3Node, s3: Any, bucket: str) -> None:
    user, reader = new_user(s3_node, document(allow("s3:*")), root=s3_node.other)
    names = {"partner:user/reader": f"other:user/{user}", "photos": bucket}
    s3.put_bucket_policy(Bucket=bucket, Policy=printed_policy("security/access.md", "partner", names))
    for key in ("shared/a", "shared-not"):
        s3.put_object(Bucket=bucket, Key=key)
    settles(reader, "GET", f"/{bucket}/shared/a", 200)
    for method, key in (("GET", "shared-not"), ("GET", ""), ("PUT", "shared/a"), ("DELETE", "shared/a")):
        assert reader.raw(method, f"/{bucket}/{key}").status == 403, (method, key)
    for stranger in (s3_node.other, s3_node.nobody):
        assert stranger.raw("GET", f"/{bucket}/shared/a").status == 403


def test_keys_are_written_once(s3_node: S3Node, s3: Any, bucket: str) -> None:
    policy = printed_policy("security/access.md", "s3:if-none-match", {"photos": bucket})
    s3.put_bucket_policy(Bucket=bucket, Policy=policy)
    settles(s3_node.main, "PUT", f"/{bucket}/unconditional", 403)
    first, second = {"Bucket": bucket, "Key": "first"}, {"Bucket": bucket, "Key": "second"}
    etag = s3.put_object(**first, Body=b"original", IfNoneMatch="*")["ETag"]

    def upload_parts(place: dict[str, str]) -> dict[str, Any]:
        upload = {**place, "UploadId": s3.create_multipart_upload(**place)["UploadId"]}
        part = s3.upload_part(**upload, PartNumber=1, Body=b"part")
        return {**upload, "MultipartUpload": {"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}}

    s3.complete_multipart_upload(**upload_parts(second), IfNoneMatch="*")
    assert refusal(s3.put_object, **first, IfNoneMatch="*") == (412, "PreconditionFailed")
    assert refusal(s3.put_object, **first, IfMatch=etag) == DENIED
    assert refusal(s3.copy_object, **first, CopySource=second) == DENIED
    assert refusal(s3.complete_multipart_upload, **upload_parts(first)) == DENIED
    assert refusal(s3.delete_object, **first) == DENIED
    assert refusal(s3.delete_object, **first, VersionId="null") == DENIED
    assert (
        refusal(s3.rename_object, Bucket=bucket, Key="new", RenameSource=f"{bucket}/first", DestinationIfNoneMatch="*")
        == DENIED
    )
    assert s3.get_object(**first)["Body"].read() == b"original"


def test_a_role_trusts_only_the_named_subject_or_group(s3_node: S3Node) -> None:
    issuer, iam = s3_node.open_id, s3_node.other.client("iam")
    printed, address = "id.example.com/realms/staff", issuer.url.removeprefix("http://")
    by_subject = printed_policy("security/access.md", "Federated", {"acme": "other", printed: address})
    condition = inline_command(
        "security/access.md", '{"ForAnyValue:StringEquals": {"id.example.com/realms/staff:groups": "analysts"}}'
    )
    [statement] = json.loads(by_subject)["Statement"]
    by_group = document(statement | {"Condition": json.loads(condition.replace(printed, address))})
    ann = issuer.token(sub="ann", aud="my-app", groups=["staff"])
    analyst = issuer.token(sub="bob", aud="my-app", groups=["staff", "analysts"])
    assume = s3_node.nobody.client("sts").assume_role_with_web_identity
    provider = iam.create_open_id_connect_provider(Url=issuer.url, ClientIDList=["my-app"])
    try:
        for policy, trusted, other in ((by_subject, ann, analyst), (by_group, analyst, ann)):
            role = iam.create_role(RoleName=name("role"), AssumeRolePolicyDocument=policy)["Role"]["Arn"]
            session = {"RoleArn": role, "RoleSessionName": "ann"}
            assert assume(**session, WebIdentityToken=trusted)["Credentials"]
            for token in (other, issuer.token(sub="eve", aud="my-app")):
                assert refusal(assume, **session, WebIdentityToken=token) == DENIED
            for_other_app = issuer.token(sub="ann", aud="another", groups=["analysts"])
            assert refusal(assume, **session, WebIdentityToken=for_other_app) == (400, "InvalidIdentityToken")
    finally:
        iam.delete_open_id_connect_provider(OpenIDConnectProviderArn=provider["OpenIDConnectProviderArn"])


def test_a_target_accepts_only_the_logs_of_one_bucket_in_one_folder(
    s3_node: S3Node, s3: Any, bucket: str, new_bucket: Callable[..., str]
) -> None:
    owner, logs = s3_node.other.s3(), name("logs")
    owner.create_bucket(Bucket=logs)
    policy = printed_policy("use/events.md", "logging.s3", {":::logs": f":::{logs}", ":::photos": f":::{bucket}"})
    owner.put_bucket_policy(Bucket=logs, Policy=policy)
    settles(s3_node.other, "GET", f"/{logs}", 200, "policy")
    log_into(s3_node.main, bucket, logs, prefix="photos/")
    key = wait_until(lambda: s3.head_bucket(Bucket=bucket) and flush(s3_node.main, bucket), "a log is delivered")
    assert bucket.encode() in owner.get_object(Bucket=logs, Key=key)["Body"].read()
    for source, prefix in ((bucket, "elsewhere/"), (new_bucket(), "photos/")):
        status = {"LoggingEnabled": {"TargetBucket": logs, "TargetPrefix": prefix}}
        assert refusal(s3.put_bucket_logging, Bucket=source, BucketLoggingStatus=status) == DENIED
    for app in (s3_node.main, s3_node.nobody):
        assert [app.raw(method, f"/{logs}/{key}").status for method in ("GET", "PUT")] == [403, 403]


def test_a_reader_of_tables_changes_nothing(
    s3_node: S3Node, s3: Any, bucket: str, new_bucket: Callable[..., str]
) -> None:
    table, other_bucket = Catalog(s3_node.main, bucket).create(), new_bucket()
    s3.put_object(Bucket=bucket, Key="private")
    _, user = new_user(s3_node, printed_policy("use/iceberg.md", "s3tables:Get*", {"lake": bucket}))
    catalog, file = Catalog(user, bucket), path_of(table["metadata-location"])
    assert catalog.call("GET", "namespaces")["namespaces"] == [["sales"]]
    assert catalog.call("GET", TABLES)["identifiers"] == [identifier("orders")]
    for app in (user, catalog.vended(catalog.call("GET", ORDERS))):
        assert [app.raw(method, file).status for method in ("GET", "PUT", "DELETE")] == [200, 403, 403]
        assert app.raw("GET", f"/{bucket}/private").status == 403
    changes = (
        ("POST", "namespaces", {"namespace": ["new"]}),
        ("POST", TABLES, {"name": "new", "schema": SCHEMA}),
        ("POST", ORDERS, append(table)),
        ("POST", "tables/rename", {"source": identifier("orders"), "destination": identifier("new")}),
        ("DELETE", ORDERS, None),
    )
    assert [each for each in changes if catalog.send(*each).status != 403] == []
    assert replace(catalog, bucket=other_bucket).send("GET", "namespaces").status == 403
