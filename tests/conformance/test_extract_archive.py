"""The entries of an archive are held to the rules of PutObject, and their records cannot speak for the request."""

from __future__ import annotations

from typing import Any

import pytest

from tests.support.bucket_policies import hold_policy, statement
from tests.support.identities import allow, document, new_user
from tests.support.requests.archives import tar_of
from tests.support.requests.upload_form import form_body, post
from tests.support.s3_node import App, Reply, S3Node

EXTRACT = {"x-amz-meta-snowball-auto-extract": "true"}


def extract(app: App, bucket: str, key: str, own: dict[str, str], *, data: bytes = b"x", **headers: str) -> Reply:
    archive = tar_of({key: data}, records={f"minio.metadata.{name}": value for name, value in own.items()})
    return app.raw("PUT", f"/{bucket}/in/archive.tar", headers={**EXTRACT, **headers}, body=archive)


@pytest.mark.parametrize(
    ("header", "value", "condition"),
    [
        ("x-forwarded-for", "10.1.1.1", {"NotIpAddress": {"aws:SourceIp": "10.0.0.0/8"}}),
        ("x-forwarded-proto", "https", {"Bool": {"aws:SecureTransport": "false"}}),
        ("referer", "https://office/", {"StringNotEquals": {"aws:Referer": "https://office/"}}),
    ],
)
def test_a_record_cannot_say_where_the_request_comes_from(
    s3_node: S3Node, bucket: str, header: str, value: str, condition: dict[str, Any]
) -> None:
    hold_policy(s3_node, bucket, statement(bucket, "s3:PutObject", "/office/*", Effect="Deny", Condition=condition))
    assert extract(s3_node.main, bucket, "office/a", {header: value}).status == 403
    assert extract(s3_node.main, bucket, "office/a", {}, **{header: value}).status == 200


def test_an_entry_needs_the_rights_for_what_its_records_ask(s3_node: S3Node, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="secret", Body=b"secret")
    _, writer = new_user(s3_node, document(allow("s3:PutObject", resource=f"arn:aws:s3:::{bucket}/in/*")))
    for own in ({"x-amz-meta-anvil-link": "secret"}, {"x-amz-acl": "public-read"}, {"x-amz-tagging": "a=b"}):
        assert extract(writer, bucket, "in/a", own, data=b"").status == 403
    assert extract(writer, bucket, "in/a", {"content-type": "text/plain"}, data=b"").status == 200


def test_forms_and_uploads_in_parts_refuse_the_request_to_unpack(s3_node: S3Node, s3: Any, bucket: str) -> None:
    fields = s3.generate_presigned_post(bucket, "form", Fields=dict(EXTRACT), Conditions=[EXTRACT])["fields"]
    assert post(s3_node.nobody, bucket, form_body(fields, tar_of({"entry": b"x"}))).code == "InvalidArgument"
    assert s3_node.main.raw("POST", f"/{bucket}/parts", "uploads", headers=EXTRACT).code == "InvalidArgument"
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0


def test_a_form_cannot_store_an_invalid_header_name(s3_node: S3Node, s3: Any, bucket: str) -> None:
    field = {"x-amz-meta-a b": "1"}
    fields = s3.generate_presigned_post(bucket, "form", Fields=dict(field), Conditions=[field])["fields"]
    assert post(s3_node.nobody, bucket, form_body(fields, b"x")).code == "InvalidArgument"
