from __future__ import annotations

import base64
import hashlib
import json
from typing import Any

import pytest

from tests.support.requests.upload_form import BOUNDARY, form_body, post
from tests.support.s3_node import App, Reply, S3Node, refusal

FILE = b"meow\r\n--not the boundary\r\n\x00\xff"


def presigned(app: App, bucket: str, key: str = "cat", version: str = "s3v4", **terms: Any) -> dict[str, str]:
    """The fields that boto3 makes for whoever may upload."""
    client = app.s3(signature_version=version)
    fields: dict[str, str] = client.generate_presigned_post(bucket, key, **terms)["fields"]
    return fields


def resigned(app: App, bucket: str, document: Any) -> dict[str, str]:
    """Signed by Version 2, for policies that boto3 would not make."""
    import hmac

    policy = base64.b64encode(document if isinstance(document, bytes) else json.dumps(document).encode())
    signature = base64.b64encode(hmac.digest(app.secret_key.encode(), policy, "sha1"))
    return {
        "key": "cat",
        "AWSAccessKeyId": app.access_key,
        "policy": policy.decode(),
        "signature": signature.decode(),
    }


def assert_refused(s3: Any, bucket: str, reply: Reply, status: int, code: str) -> None:
    assert (reply.status, reply.code) == (status, code), reply.body
    assert refusal(s3.get_object, Bucket=bucket, Key="cat")[1] == "NoSuchKey"


@pytest.mark.parametrize("version", ["s3v4", "s3"])
@pytest.mark.parametrize("size", [0, 1, 70_000, 3 << 20])
def test_a_form_stores_its_file(s3_node: S3Node, s3: Any, bucket: str, version: str, size: int) -> None:
    file = (FILE * (size // len(FILE) + 1))[:size]
    reply = post(s3_node.nobody, bucket, form_body(presigned(s3_node.main, bucket, version=version), file))
    assert (reply.status, reply.body) == (204, b"")
    assert reply.headers["etag"] == f'"{hashlib.md5(file).hexdigest()}"'
    assert reply.headers["location"] == f"{s3_node.main.url}/{bucket}/cat"
    assert s3.get_object(Bucket=bucket, Key="cat")["Body"].read() == file


def test_fields_say_what_headers_say_elsewhere(s3_node: S3Node, s3: Any, bucket: str) -> None:
    tagging = "<Tagging><TagSet><Tag><Key>kind</Key><Value>pet</Value></Tag></TagSet></Tagging>"
    said = {
        "acl": "private",
        "Content-Type": "text/x-cat",
        "Cache-Control": "no-cache",
        "x-amz-meta-colour": "grün",
        "x-amz-storage-class": "STANDARD_IA",
        "tagging": tagging,
    }
    conditions = [{name: value} for name, value in said.items()]
    fields = presigned(s3_node.main, bucket, "cats/${filename}", Fields=said, Conditions=conditions)
    reply = post(s3_node.nobody, bucket, form_body(fields, FILE, name="C:\\pictures\\tom.txt", after={"submit": "Go"}))
    assert reply.status == 204, reply.body
    found = s3.get_object(Bucket=bucket, Key="cats/tom.txt")
    assert (found["ContentType"], found["CacheControl"], found["StorageClass"]) == (
        "text/x-cat",
        "no-cache",
        "STANDARD_IA",
    )
    assert list(found["Metadata"]) == ["colour"]
    assert s3.get_object_tagging(Bucket=bucket, Key="cats/tom.txt")["TagSet"] == [{"Key": "kind", "Value": "pet"}]


@pytest.mark.parametrize(("asked", "status"), [("200", 200), ("201", 201), ("204", 204), ("404", 204), ("", 204)])
def test_the_form_chooses_the_status(s3_node: S3Node, bucket: str, asked: str, status: int) -> None:
    said = {"success_action_status": asked}
    fields = presigned(s3_node.main, bucket, "a&b", Fields=said, Conditions=[said])
    reply = post(s3_node.nobody, bucket, form_body(fields, FILE))
    assert reply.status == status
    assert bool(reply.body) == (status == 201)
    if status == 201:
        location = f"{s3_node.main.url}/{bucket}/a%26b"
        assert [(element.tag, element.text) for element in reply.xml] == [
            ("Location", location),
            ("Bucket", bucket),
            ("Key", "a&b"),
            ("ETag", f'"{hashlib.md5(FILE).hexdigest()}"'),
        ]


@pytest.mark.parametrize("field", ["success_action_redirect", "redirect"])
def test_the_browser_is_sent_on(s3_node: S3Node, bucket: str, field: str) -> None:
    said = {field: "https://example.com/done?a=1"}
    fields = presigned(s3_node.main, bucket, "a&b", Fields=said, Conditions=[said])
    reply = post(s3_node.nobody, bucket, form_body(fields, FILE))
    assert reply.status == 303
    etag = hashlib.md5(FILE).hexdigest()
    assert reply.headers["location"] == f"https://example.com/done?a=1&bucket={bucket}&key=a%26b&etag=%22{etag}%22"


@pytest.mark.parametrize("url", ["javascript:alert(1)", "/done", "https://[", "https://h/\r\nSet-Cookie: a=b"])
def test_a_redirect_that_no_browser_should_follow(s3_node: S3Node, bucket: str, url: str) -> None:
    said = {"success_action_redirect": url}
    fields = presigned(s3_node.main, bucket, Fields=said, Conditions=[said])
    reply = post(s3_node.nobody, bucket, form_body(fields, FILE))
    assert "set-cookie" not in reply.headers
    assert reply.headers["location"].startswith(("https://h/", s3_node.main.url))


def test_what_the_policy_does_not_allow(s3_node: S3Node, s3: Any, bucket: str) -> None:
    fields = presigned(s3_node.main, bucket, Conditions=[["starts-with", "$x-amz-meta-a", "b"]])
    for wrong, named in (
        ({"key": "dog", "x-amz-meta-a": "b"}, "key"),
        ({"x-amz-meta-a": "c"}, "x-amz-meta-a"),
        ({}, "x-amz-meta-a"),
        ({"x-amz-meta-a": "b", "acl": "private"}, "acl"),
    ):
        reply = post(s3_node.nobody, bucket, form_body({**fields, **wrong}, FILE))
        assert named in (reply.xml.findtext("Message") or "")
        assert_refused(s3, bucket, reply, 403, "AccessDenied")
    allowed = {**fields, "x-amz-meta-a": "bc", "x-ignore-me": "1"}
    assert post(s3_node.nobody, bucket, form_body(allowed, FILE)).status == 204


def test_every_type_of_a_list_is_one_that_the_policy_allows(s3_node: S3Node, bucket: str) -> None:
    images = [["starts-with", "$Content-Type", "image/"], ["starts-with", "$x-amz-meta-name", "a"]]
    fields = {**presigned(s3_node.main, bucket, Conditions=images), "x-amz-meta-name": "a,b"}
    for types, status in (
        ("image/png", 204),
        ("image/png, image/gif", 204),
        ("image/png,", 204),
        ("image/png,text/html", 403),
        ("image/png, text/html", 403),
    ):
        reply = post(s3_node.nobody, bucket, form_body({**fields, "Content-Type": types}, FILE))
        assert reply.status == status, types


def test_blanks_at_the_ends_of_a_key_are_part_of_it(s3_node: S3Node, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="user/notes", Body=b"another")
    fields = presigned(s3_node.main, bucket, "user/notes ")
    assert post(s3_node.nobody, bucket, form_body(fields, FILE)).status == 204
    assert s3.get_object(Bucket=bucket, Key="user/notes ")["Body"].read() == FILE
    assert s3.get_object(Bucket=bucket, Key="user/notes")["Body"].read() == b"another"
    reply = post(s3_node.nobody, bucket, form_body({**fields, "key": "user/notes"}, FILE))
    assert (reply.status, reply.code) == (403, "AccessDenied")
    padded = {name: f" {value} " if name != "key" else value for name, value in fields.items()}
    assert post(s3_node.nobody, bucket, form_body(padded, FILE)).status == 204, "a signature has no blanks to lose"


def test_a_policy_is_for_one_bucket_and_a_time(s3_node: S3Node, s3: Any, bucket: str, versioned: str) -> None:
    reply = post(s3_node.nobody, bucket, form_body(presigned(s3_node.main, versioned), FILE))
    assert_refused(s3, bucket, reply, 403, "AccessDenied")
    reply = post(s3_node.nobody, bucket, form_body(presigned(s3_node.main, bucket, ExpiresIn=-1), FILE))
    assert reply.xml.findtext("Message") == "Invalid according to Policy: Policy expired."
    assert_refused(s3, bucket, reply, 403, "AccessDenied")


@pytest.mark.parametrize("more", [[], [["content-length-range", 0, 10**6]]], ids=["one range", "two ranges"])
def test_the_file_has_the_length_that_the_policy_allows(s3_node: S3Node, s3: Any, bucket: str, more: list[Any]) -> None:
    for least, most, code in ((0, 9, "EntityTooLarge"), (99, 100, "EntityTooSmall")):
        fields = presigned(s3_node.main, bucket, Conditions=[["content-length-range", least, most], *more])
        assert_refused(s3, bucket, post(s3_node.nobody, bucket, form_body(fields, FILE)), 400, code)
        assert post(s3_node.nobody, bucket, form_body(fields, bytes(most))).status == 204
        s3.delete_object(Bucket=bucket, Key="cat")


@pytest.mark.parametrize("version", ["s3v4", "s3"])
def test_only_who_may_write_can_let_others_write(s3_node: S3Node, s3: Any, bucket: str, version: str) -> None:
    reader = s3_node.add_app("default", ("object:read", "*"))
    for app in (reader, s3_node.other):
        reply = post(s3_node.nobody, bucket, form_body(presigned(app, bucket, version=version), FILE))
        assert_refused(s3, bucket, reply, 403, "AccessDenied")
    assert_refused(s3, bucket, post(s3_node.nobody, bucket, form_body({"key": "cat"}, FILE)), 403, "AccessDenied")
    forged = App(s3_node.main.url, s3_node.main.region, s3_node.main.access_key, "wrong")
    reply = post(s3_node.nobody, bucket, form_body(presigned(forged, bucket, version=version), FILE))
    assert_refused(s3, bucket, reply, 403, "SignatureDoesNotMatch")
    unknown = App(s3_node.main.url, s3_node.main.region, "unknown", "wrong")
    reply = post(s3_node.nobody, bucket, form_body(presigned(unknown, bucket, version=version), FILE))
    assert_refused(s3, bucket, reply, 403, "InvalidAccessKeyId")


@pytest.mark.parametrize("missing", ["key", "policy", "x-amz-signature", "x-amz-date"])
def test_a_field_that_is_missing_is_named(s3_node: S3Node, s3: Any, bucket: str, missing: str) -> None:
    fields = presigned(s3_node.main, bucket)
    del fields[missing]
    reply = post(s3_node.nobody, bucket, form_body(fields, FILE))
    assert (reply.xml.findtext("ArgumentName") or "").lower() == missing
    assert_refused(s3, bucket, reply, 400, "InvalidArgument")


GOOD: dict[str, Any] = {"expiration": "2099-01-01T00:00:00Z", "conditions": [["starts-with", "$key", ""]]}


@pytest.mark.parametrize(
    "document",
    [
        b"no json",
        b"[" * 9000,
        [],
        {"conditions": GOOD["conditions"]},
        {"expiration": GOOD["expiration"]},
        {**GOOD, "expiration": "tomorrow"},
        {**GOOD, "expiration": 5},
        {**GOOD, "expiration": "2099-01-01 00:00:00+00:00"},
        {**GOOD, "conditions": [["content-length-range", 0]]},
        {**GOOD, "conditions": [["content-length-range", -1, 5]]},
        {**GOOD, "conditions": [["ends-with", "$key", "t"]]},
        {**GOOD, "conditions": [["eq", "key", "cat"]]},
        {**GOOD, "conditions": [{}]},
        {**GOOD, "conditions": [{"key": 1}]},
    ],
)
def test_a_policy_that_is_none(s3_node: S3Node, s3: Any, bucket: str, document: Any) -> None:
    reply = post(s3_node.nobody, bucket, form_body(resigned(s3_node.main, bucket, document), FILE))
    assert_refused(s3, bucket, reply, 400, "InvalidPolicyDocument")


def test_a_form_that_breaks_off_stores_nothing(s3_node: S3Node, s3: Any, bucket: str) -> None:
    whole = form_body(presigned(s3_node.main, bucket), FILE)
    for body in (whole[: whole.rindex(BOUNDARY.encode())], whole[:-4], whole[:100], b"x" + whole):
        assert_refused(s3, bucket, post(s3_node.nobody, bucket, body), 400, "MalformedPOSTRequest")


def test_what_is_no_upload_form(s3_node: S3Node, s3: Any, bucket: str) -> None:
    fields = presigned(s3_node.main, bucket)
    for body, content_type, status, code in (
        (form_body(fields, None), "", 400, "IncorrectNumberOfFilesInPostRequest"),
        (form_body(fields, FILE, after={"file": "second"}), "", 400, "IncorrectNumberOfFilesInPostRequest"),
        (form_body({**fields, "x-ignore": "a" * 21_000}, FILE), "", 400, "MaxPostPreDataLengthExceededError"),
        (form_body(fields, FILE, after={"a": "a" * 21_000}), "", 400, "MaxPostPreDataLengthExceededError"),
        (form_body(fields, FILE), "multipart/form-data", 400, "MalformedPOSTRequest"),
        (form_body(fields, FILE), f"multipart/form-data; boundary={'b' * 500}", 400, "MalformedPOSTRequest"),
        (b"a=1", "application/x-www-form-urlencoded", 412, "PreconditionFailed"),
    ):
        reply = post(s3_node.nobody, bucket, body, *([content_type] if content_type else []))
        assert_refused(s3, bucket, reply, status, code)


def test_keys_of_a_form_are_keys(s3_node: S3Node, s3: Any, bucket: str) -> None:
    for key, code in (("_anvil/x", "UnauthorizedReservedNamespace"), ("k" * 1025, "KeyTooLongError")):
        reply = post(s3_node.nobody, bucket, form_body(presigned(s3_node.main, bucket, key), FILE))
        assert reply.code == code
    fields = presigned(s3_node.main, bucket, "${filename}")
    assert post(s3_node.nobody, bucket, form_body(fields, FILE, name="_anvil/x")).status == 204
    assert [row["Key"] for row in s3.list_objects_v2(Bucket=bucket)["Contents"]] == ["x"]


def test_a_field_cannot_smuggle_a_header(s3_node: S3Node, s3: Any, bucket: str) -> None:
    said = {"Content-Type": "text/plain\r\nSet-Cookie: a=b"}
    fields = presigned(s3_node.main, bucket, Fields=said, Conditions=[said])
    assert_refused(s3, bucket, post(s3_node.nobody, bucket, form_body(fields, FILE)), 400, "InvalidArgument")


def test_a_checksum_is_proved(s3_node: S3Node, s3: Any, bucket: str) -> None:
    right = base64.b64encode(hashlib.sha256(FILE).digest()).decode()
    for value, status in ((right[::-1], 400), (right, 204)):
        fields = {**presigned(s3_node.main, bucket), "x-amz-checksum-sha256": value}
        assert post(s3_node.nobody, bucket, form_body(fields, FILE)).status == status
    assert s3.head_object(Bucket=bucket, Key="cat", ChecksumMode="ENABLED")["ChecksumSHA256"] == right


def test_a_signed_request_is_no_form(s3_node: S3Node, bucket: str) -> None:
    body = form_body(presigned(s3_node.main, bucket), FILE)
    reply = s3_node.main.raw(
        "POST", f"/{bucket}", headers={"Content-Type": f"multipart/form-data; boundary={BOUNDARY}"}, body=body
    )
    assert (reply.status, reply.code) == (400, "InvalidRequest")
