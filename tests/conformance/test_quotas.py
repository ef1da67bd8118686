"""Quotas of buckets and tenants: what does not fit is refused before it is stored, and says why; deletes make room."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from botocore.exceptions import ClientError

from tests.support.requests.upload_form import form_body, post
from tests.support.s3_node import S3Node, refusal
from tests.support.waiting import PATIENCE_SECONDS

MIB = 1 << 20
EXCEEDED = (403, "QuotaExceeded")


def message_once_refused(write: Callable[[], Any]) -> str:
    """Repeats `write` until every worker knows of the quota: each connection meets one of them."""
    deadline, refused, message = time.monotonic() + PATIENCE_SECONDS, 0, ""
    while refused < 8:
        assert time.monotonic() < deadline, "the quota does not bind"
        try:
            write()
            refused = 0
        except ClientError as error:
            assert error.response["Error"]["Code"] == "QuotaExceeded"
            refused, message = refused + 1, error.response["Error"]["Message"]
    return message


@pytest.fixture(scope="module")
def full(s3_node: S3Node, s3: Any) -> str:
    """A bucket of 2 MiB that holds half of it, in one object `half`; every worker knows."""
    bucket = "full-bucket"
    s3.create_bucket(Bucket=bucket)
    s3.put_object(Bucket=bucket, Key="half", Body=bytes(MIB))
    s3_node.manage("buckets_set_quota", "--bucket", bucket, "--bytes", "2MiB", "--objects", "5")
    message = message_once_refused(
        lambda: s3_node.main.s3().put_object(Bucket=bucket, Key="too-much", Body=bytes(3 * MIB))
    )
    s3.delete_object(Bucket=bucket, Key="too-much")
    assert message.startswith(f"The quota of the bucket '{bucket}' is 2.0 MiB ({2 * MIB} bytes): ")
    assert message.endswith(f" are used, and 3.0 MiB ({3 * MIB} bytes) more were asked for.")
    return bucket


def fill(s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="rest", Body=bytes(MIB))


@pytest.fixture(autouse=True)
def only_half(s3: Any, full: str) -> Iterator[None]:
    yield
    there = [{"Key": entry["Key"]} for entry in s3.list_objects_v2(Bucket=full)["Contents"] if entry["Key"] != "half"]
    if there:
        s3.delete_objects(Bucket=full, Delete={"Objects": there})


def test_every_way_to_write_is_refused_and_stores_nothing(s3_node: S3Node, s3: Any, full: str) -> None:
    fill(s3, full)
    there = {"Bucket": full, "Key": "new"}
    assert refusal(s3.put_object, **there, Body=b"x") == EXCEEDED
    assert refusal(s3.copy_object, **there, CopySource=f"{full}/half") == EXCEEDED
    assert refusal(s3.create_multipart_upload, **there) == EXCEEDED
    fields = s3.generate_presigned_post(full, "new")["fields"]
    reply = post(s3_node.nobody, full, form_body(fields, b"x"))
    assert (reply.status, reply.code) == EXCEEDED
    assert refusal(s3.head_object, **there) == (404, "404")
    s3.put_object(**there, Body=b"")  # takes no room


def test_a_full_bucket_still_renames(s3: Any, full: str) -> None:
    fill(s3, full)
    s3.rename_object(Bucket=full, Key="renamed", RenameSource="rest")
    assert s3.head_object(Bucket=full, Key="renamed")["ContentLength"] == MIB


def test_deletes_always_work_and_make_room_at_once(s3: Any, full: str) -> None:
    for _ in range(5):
        fill(s3, full)
        assert refusal(s3.put_object, Bucket=full, Key="new", Body=b"x") == EXCEEDED
        s3.delete_object(Bucket=full, Key="rest")


def test_parts_count_as_they_come_and_only_once(s3: Any, full: str) -> None:
    there = {"Bucket": full, "Key": "parts"}
    upload = {**there, "UploadId": s3.create_multipart_upload(**there)["UploadId"]}
    etag = s3.upload_part(**upload, PartNumber=1, Body=bytes(MIB))["ETag"]
    assert refusal(s3.upload_part, **upload, PartNumber=2, Body=b"x") == EXCEEDED
    source = {"CopySource": f"{full}/half", "CopySourceRange": "bytes=0-9"}
    assert refusal(s3.upload_part_copy, **upload, PartNumber=2, **source) == EXCEEDED
    assert refusal(s3.put_object, Bucket=full, Key="new", Body=b"x") == EXCEEDED
    named = {"MultipartUpload": {"Parts": [{"PartNumber": 1, "ETag": etag}]}}
    for _ in range(2):
        s3.complete_multipart_upload(**upload, **named)
    assert refusal(s3.put_object, Bucket=full, Key="new", Body=b"x") == EXCEEDED
    s3.delete_object(**there)
    fill(s3, full)


def test_objects_are_counted_too(s3: Any, full: str) -> None:
    upload = {"Bucket": full, "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    etag = s3.upload_part(**upload, PartNumber=1, Body=b"x")["ETag"]
    for number in range(4):
        s3.put_object(Bucket=full, Key=f"empty-{number}", Body=b"")
    with pytest.raises(ClientError, match="is 5 objects: 5 are used, and 1 more were asked for"):
        s3.put_object(Bucket=full, Key="empty", Body=b"")
    named = {"MultipartUpload": {"Parts": [{"PartNumber": 1, "ETag": etag}]}}
    assert refusal(s3.complete_multipart_upload, **upload, **named) == EXCEEDED
    s3.delete_object(Bucket=full, Key="empty-0")
    for _ in range(2):  # a repetition is no second object
        s3.complete_multipart_upload(**upload, **named)


@pytest.mark.slow
def test_a_tenant_is_bound_over_all_its_buckets_and_slowed_where_it_asks_too_fast(s3_node: S3Node) -> None:
    """And nobody else with it."""
    s3_node.manage("tenants_create", "--name", "bounded", "--bucket-limit", "2")
    app = s3_node.add_app("bounded", ("*", "*"))
    s3 = app.s3()
    for bucket in ("bounded-1", "bounded-2"):
        s3.create_bucket(Bucket=bucket)
        s3.put_object(Bucket=bucket, Key="k", Body=bytes(10))
    assert refusal(s3.create_bucket, Bucket="bounded-3") == (400, "TooManyBuckets")
    s3_node.manage("tenants_set_quota", "--name", "bounded", "--bytes", "20")
    message = message_once_refused(lambda: app.s3().put_object(Bucket="bounded-1", Key="more", Body=bytes(11)))
    assert message.startswith("The quota of the tenant 'bounded' is 20 bytes: ")
    vectors, index = app.client("s3vectors"), {"vectorBucketName": "bounded", "indexName": "index"}
    vectors.create_vector_bucket(vectorBucketName="bounded")
    vectors.create_index(**index, dataType="float32", dimension=1, distanceMetric="euclidean")
    one = [{"key": "a", "data": {"float32": [1.0]}}]
    assert refusal(vectors.put_vectors, **index, vectors=one) == (402, "ServiceQuotaExceededException")
    s3.delete_object(Bucket="bounded-2", Key="k")
    vectors.put_vectors(**index, vectors=one)
    another = [{**one[0], "key": "b"}]
    assert refusal(vectors.put_vectors, **index, vectors=another) == (402, "ServiceQuotaExceededException")
    vectors.delete_vectors(**index, keys=["a"])
    vectors.put_vectors(**index, vectors=another)

    s3_node.manage("tenants_set_rates", "--name", "bounded", "--requests-per-second", "1", "--request-burst", "4")
    deadline = time.monotonic() + PATIENCE_SECONDS
    while (reply := app.raw("GET", "/bounded-1/k")).status == 200:
        assert time.monotonic() < deadline, "nobody was slowed"
    assert (reply.status, reply.code, reply.headers["retry-after"]) == (503, "SlowDown", "1")
    assert s3_node.main.raw("GET", "/full-bucket/half").status == 200
