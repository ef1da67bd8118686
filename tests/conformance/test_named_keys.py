"""SSE-KMS with named keys of tenants, over all operations that write or read."""

from __future__ import annotations

import base64
import json
import socket
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any
from urllib.parse import urlsplit

import pytest
import requests

from tests.support.bucket_policies import hold_policy, statement
from tests.support.node_process import NodeFailed
from tests.support.s3_node import S3Node, make_key, refusal
from tests.support.waiting import PATIENCE_SECONDS, wait_until

PART = 5 << 20


def until_refused(code: str, call: Any, **arguments: Any) -> None:
    """Every worker hears of a changed key within a second."""
    deadline, seen = time.monotonic() + PATIENCE_SECONDS, 0
    while seen < 8:
        try:
            call(**arguments)
        except call.__self__.exceptions.ClientError as error:
            assert error.response["Error"]["Code"] == code
            seen += 1
        else:
            seen = 0
        assert time.monotonic() < deadline, f"never refused with {code}"


@pytest.mark.parametrize("algorithm", ["aws:kms", "aws:kms:dsse"])
@pytest.mark.parametrize("size", [10, 300_000])
def test_objects_name_their_key(s3: Any, bucket: str, key: dict[str, Any], algorithm: str, size: int) -> None:
    body = b"0123456789" * (size // 10)
    for asked in (
        key["key_id"],
        key["arn"],
        f"alias/{key['name']}",
        key["arn"].partition("key/")[0] + f"alias/{key['name']}",
    ):
        put = s3.put_object(Bucket=bucket, Key="k", Body=body, ServerSideEncryption=algorithm, SSEKMSKeyId=asked)
        assert (put["ServerSideEncryption"], put["SSEKMSKeyId"]) == (algorithm, key["arn"])
    read = s3.get_object(Bucket=bucket, Key="k", ChecksumMode="ENABLED")
    assert read["Body"].read() == body
    assert (read["ServerSideEncryption"], read["SSEKMSKeyId"]) == (algorithm, key["arn"])
    assert read["ChecksumCRC32"] == put["ChecksumCRC32"]
    assert s3.head_object(Bucket=bucket, Key="k")["SSEKMSKeyId"] == key["arn"]


def test_unknown_keys_are_refused(s3_node: S3Node, s3: Any, bucket: str, key: dict[str, Any]) -> None:
    for asked in ("nobody", str(uuid.uuid4()), "arn:aws:kms"):
        put = {"Bucket": bucket, "Key": "k", "Body": b"x", "ServerSideEncryption": "aws:kms", "SSEKMSKeyId": asked}
        assert refusal(s3.put_object, **put) == (400, "KMS.NotFoundException")
    assert refusal(s3.head_object, Bucket=bucket, Key="k")[0] == 404
    stranger, theirs = s3_node.other.s3(), f"{bucket}-o"
    stranger.create_bucket(Bucket=theirs)
    for asked in (key["arn"], key["key_id"], key["name"]):
        put = {"Bucket": theirs, "Key": "k", "Body": b"x", "ServerSideEncryption": "aws:kms", "SSEKMSKeyId": asked}
        assert refusal(stranger.put_object, **put) == (400, "KMS.NotFoundException")


def test_without_a_key_id_a_key_is_made_that_serves(s3_node: S3Node, bucket: str) -> None:
    """Once, however many ask for it first."""
    s3, theirs = s3_node.other.s3(), f"{bucket}-d"
    s3.create_bucket(Bucket=theirs)
    put = {"Bucket": theirs, "Body": b"x", "ServerSideEncryption": "aws:kms"}
    with ThreadPoolExecutor(8) as pool:
        named = set(pool.map(lambda number: s3.put_object(**put, Key=str(number))["SSEKMSKeyId"], range(16)))
    (arn,) = named
    (made,) = (key for key in s3_node.manage("keys_list", "--tenant-name", "other") if key["name"] == "aws/s3")
    assert arn.endswith(f":key/{made['key_id']}")
    assert s3.get_object(Bucket=theirs, Key="0")["Body"].read() == b"x"


@pytest.mark.slow
def test_a_key_is_deleted_only_when_nothing_needs_it(s3_node: S3Node, s3: Any, bucket: str) -> None:
    key = make_key(s3_node)
    asked = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": key["arn"]}
    s3.put_object(Bucket=bucket, Key="old", Body=b"old", **asked)
    assert s3_node.manage("keys_rotate", "--name", key["name"])["version"] == 2
    s3.put_object(Bucket=bucket, Key="new", Body=b"new", **asked)
    for name in ("old", "new"):
        assert s3.get_object(Bucket=bucket, Key=name)["Body"].read() == name.encode()
    upload = s3.create_multipart_upload(Bucket=bucket, Key="parts", **asked)["UploadId"]
    default = {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": f"alias/{key['name']}"}
    s3.put_bucket_encryption(
        Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [{"ApplyServerSideEncryptionByDefault": default}]}
    )
    s3_node.manage("keys_disable", "--name", key["name"])
    until_refused("KMS.DisabledException", s3.get_object, Bucket=bucket, Key="old")
    until_refused("KMS.DisabledException", s3.put_object, Bucket=bucket, Key="k", Body=b"x", **asked)
    assert s3.head_object(Bucket=bucket, Key="old")["SSEKMSKeyId"] == key["arn"]

    def require_kept(reason: str) -> None:
        with pytest.raises(NodeFailed, match=reason):
            s3_node.manage("keys_delete", "--name", key["name"])

    require_kept(f"is the default of the bucket '{bucket}'")
    s3.delete_bucket_encryption(Bucket=bucket)
    require_kept("an unfinished upload of 'parts'")
    s3.abort_multipart_upload(Bucket=bucket, Key="parts", UploadId=upload)
    s3_node.manage("keys_enable", "--name", key["name"])

    def can_write() -> bool:
        with suppress(s3.exceptions.ClientError):
            return bool(s3.put_object(Bucket=bucket, Key="new", Body=b"newer", **asked))
        return False

    wait_until(can_write, "the key works again after the refused deletions")
    s3_node.manage("keys_disable", "--name", key["name"])
    s3.delete_object(Bucket=bucket, Key="new")
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    s3.delete_object(Bucket=bucket, Key="old")
    require_kept("a version of 'old'")
    s3.delete_object(Bucket=bucket, Key="old", VersionId="null")
    s3_node.manage("keys_delete", "--name", key["name"])
    until_refused("KMS.NotFoundException", s3.put_object, Bucket=bucket, Key="k", Body=b"x", **asked)


@pytest.mark.slow
@pytest.mark.parametrize("size", [10, 2 << 20])
def test_a_write_that_outlasts_its_key_is_refused(s3_node: S3Node, s3: Any, bucket: str, size: int) -> None:
    key, url = make_key(s3_node), urlsplit(s3_node.main.url)
    asked = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": key["arn"]}
    link = s3.generate_presigned_url("put_object", {"Bucket": bucket, "Key": "late", **asked})
    head = (
        f"PUT {link.removeprefix(s3_node.main.url)} HTTP/1.1\r\nHost: {url.netloc}\r\nContent-Length: {size}\r\n"
        f"x-amz-server-side-encryption: aws:kms\r\nx-amz-server-side-encryption-aws-kms-key-id: {key['arn']}\r\n"
        "Expect: 100-continue\r\n\r\n"
    )
    with socket.create_connection((url.hostname, url.port), PATIENCE_SECONDS) as client, client.makefile("rb") as reply:
        client.sendall(head.encode())
        assert (reply.readline().split()[1], reply.readline()) == (b"100", b"\r\n")
        for command in ("keys_disable", "keys_delete"):
            s3_node.manage(command, "--name", key["name"])
            client.sendall(b"x")
        client.sendall(bytes(size - 2))
        assert reply.readline().split()[1] == b"409"
    assert "Contents" not in s3.list_objects_v2(Bucket=bucket)


def test_the_encryption_context(s3_node: S3Node, s3: Any, bucket: str, key: dict[str, Any]) -> None:
    asked = {"Bucket": bucket, "Key": "k", "ServerSideEncryption": "aws:kms", "SSEKMSKeyId": key["key_id"]}
    context = base64.b64encode(json.dumps({"b": "2", "a": "ä"}).encode()).decode()
    put = s3.put_object(**asked, Body=b"x", SSEKMSEncryptionContext=context)
    assert json.loads(base64.b64decode(put["SSEKMSEncryptionContext"])) == {"a": "ä", "b": "2"}
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"x"
    for wrong in ("!", base64.b64encode(b"[]").decode(), base64.b64encode(b'{"a":1}').decode()):
        assert refusal(s3.put_object, **asked, Body=b"y", SSEKMSEncryptionContext=wrong) == (400, "InvalidArgument")
    headers = {"x-amz-server-side-encryption": "AES256", "x-amz-server-side-encryption-context": context}
    assert s3_node.main.raw("PUT", f"/{bucket}/k", headers=headers, body=b"y").code == "InvalidArgument"
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"x"


def test_parts_and_copies(s3: Any, bucket: str, key: dict[str, Any]) -> None:
    upload = {"Bucket": bucket, "Key": "k"}
    begun = s3.create_multipart_upload(**upload, ServerSideEncryption="aws:kms", SSEKMSKeyId=key["key_id"])
    assert begun["SSEKMSKeyId"] == key["arn"]
    upload["UploadId"] = begun["UploadId"]
    named = []
    for number, body in enumerate((b"a" * PART, b"b"), 1):
        part = s3.upload_part(**upload, PartNumber=number, Body=body)
        assert part["SSEKMSKeyId"] == key["arn"]
        named.append({"PartNumber": number, "ETag": part["ETag"]})
    done = s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": named})
    assert (done["ServerSideEncryption"], done["SSEKMSKeyId"]) == ("aws:kms", key["arn"])
    source = {"Bucket": bucket, "Key": "k"}
    copy = s3.copy_object(
        Bucket=bucket, Key="copy", CopySource=source, ServerSideEncryption="aws:kms", SSEKMSKeyId=key["arn"]
    )
    assert copy["SSEKMSKeyId"] == key["arn"]
    s3.copy_object(Bucket=bucket, Key="plain", CopySource=source)
    s3.delete_object(Bucket=bucket, Key="k")
    for name, algorithm in (("copy", "aws:kms"), ("plain", "AES256")):
        read = s3.get_object(Bucket=bucket, Key=name)
        assert (read["ServerSideEncryption"], read["Body"].read()) == (algorithm, b"a" * PART + b"b")


def test_nobody_reads_with_keys_of_a_tenant(s3_node: S3Node, s3: Any, bucket: str, key: dict[str, Any]) -> None:
    """Public read is no use of a key: who asks must be known."""
    s3.put_object(Bucket=bucket, Key="k", Body=b"x", ServerSideEncryption="aws:kms", SSEKMSKeyId=key["key_id"])
    hold_policy(s3_node, bucket, statement(bucket, "s3:GetObject"))
    reply = s3_node.nobody.raw("GET", f"/{bucket}/k")
    assert (reply.status, reply.code) == (400, "InvalidArgument")
    url = s3.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "k"})
    assert requests.get(url, timeout=60).content == b"x"
