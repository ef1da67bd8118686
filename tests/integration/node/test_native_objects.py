"""Buckets and objects by the native API and by S3 on one node: the same ones, with the same permissions."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import grpc
import pytest

from dataplane.contracts.objects import LINK_METADATA
from dataplane.native.v1 import (
    buckets_pb2,
    buckets_pb2_grpc,
    objects_pb2,
    objects_pb2_grpc,
    uploads_pb2,
    uploads_pb2_grpc,
)
from tests.integration.node.conftest import Node, StartNode

MIB = 1 << 20
LARGE = bytes(range(256)) * (5 * MIB // 256) + b"end"


class Native:
    """The stubs over the node's own port, with its first credential."""

    def __init__(self, node: Node, channel: grpc.Channel) -> None:
        given = node.credentials
        bearer = f"Bearer {given['AWS_ACCESS_KEY_ID']}:{given['AWS_SECRET_ACCESS_KEY']}"
        self.metadata: tuple[tuple[str, str], ...] = (("authorization", bearer),)
        self.buckets: Any = buckets_pb2_grpc.BucketServiceStub(channel)  # type: ignore[no-untyped-call]
        self.uploads: Any = uploads_pb2_grpc.UploadServiceStub(channel)  # type: ignore[no-untyped-call]
        self.objects: Any = objects_pb2_grpc.ObjectServiceStub(channel)  # type: ignore[no-untyped-call]

    def put(self, key: str, data: bytes, **header: Any) -> objects_pb2.PutObjectResponse:
        return self.objects.PutObject(_messages(key, data, **header), metadata=self.metadata)  # type: ignore[no-any-return]

    def get(self, key: str, **span: int) -> bytes:
        request = objects_pb2.GetObjectRequest(bucket="photos", key=key, **span)
        return b"".join(reply.data for reply in self.objects.GetObject(request, metadata=self.metadata))

    def listed(self) -> list[str]:
        request = objects_pb2.ListObjectsRequest(bucket="photos")
        return [each.key for each in self.objects.ListObjects(request, metadata=self.metadata).objects]


def _messages(key: str, data: bytes, **header: Any) -> Iterator[objects_pb2.PutObjectRequest]:
    head = objects_pb2.PutObjectHeader(bucket="photos", key=key, **header)
    yield objects_pb2.PutObjectRequest(header=head)
    for place in range(0, len(data), MIB):
        yield objects_pb2.PutObjectRequest(data=data[place : place + MIB])
    yield objects_pb2.PutObjectRequest(last=True)


def test_both_apis_have_the_same_objects_and_permissions(start_node: StartNode) -> None:
    node = start_node("data", {"WORKERS": "1"})  # Another worker may take a second to follow a new policy.
    node.wait_ready()
    s3 = node.s3()
    with grpc.insecure_channel(node.description["api_address"]) as channel:
        native = Native(node, channel)
        native.buckets.CreateBucket(buckets_pb2.CreateBucketRequest(name="photos"), metadata=native.metadata)
        for key, data in (("small", b"data"), ("large", LARGE)):
            written = native.put(key, data, metadata={"by": "ann"})
            read = s3.get_object(Bucket="photos", Key=key)
            assert read["Body"].read() == data
            assert (read["ETag"], read["Metadata"]) == (f'"{written.etag}"', {"by": "ann"})
            s3.put_object(Bucket="photos", Key=f"{key}-s3", Body=data)
            assert native.get(f"{key}-s3") == data
        _cancelled(native)
        _denied(native, s3)
        _in_parts(native, s3)
        _encrypted(native, s3)
    assert node.stop() == 0


def _cancelled(native: Native) -> None:
    """What was sent of a put that its caller gives up is gone with it."""

    def halfway() -> Iterator[objects_pb2.PutObjectRequest]:
        yield from list(_messages("half", LARGE))[:3]
        call.cancel()

    call: Any = None
    call = native.objects.PutObject.future(halfway(), metadata=native.metadata)
    with pytest.raises((grpc.FutureCancelledError, grpc.RpcError)):
        call.result()
    assert "half" not in native.listed()


def _denied(native: Native, s3: Any) -> None:
    """By name, and by where a call comes from, whatever it says itself."""
    loopback = {"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}
    elsewhere = {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject"}
    statements = [
        {**deny, "Resource": "arn:aws:s3:::photos/small"},
        {**deny, "Resource": "arn:aws:s3:::photos/small-s3", "Condition": loopback},
        {**deny, "Resource": "arn:aws:s3:::photos/large", "Condition": elsewhere},
    ]
    s3.put_bucket_policy(Bucket="photos", Policy=json.dumps({"Version": "2012-10-17", "Statement": statements}))
    native.metadata += (("anvil-client-address", "192.0.2.1"),)
    for key in ("small", "small-s3"):
        assert _refusal(native, key) == (grpc.StatusCode.PERMISSION_DENIED, "AccessDenied")
    assert native.get("large") == LARGE


def _refusal(native: Native, key: str) -> tuple[grpc.StatusCode, str]:
    with pytest.raises(grpc.RpcError) as refused:
        native.get(key)
    error: Any = refused.value
    return error.code(), dict(error.trailing_metadata())["anvil-error"]


def _in_parts(native: Native, s3: Any) -> None:
    """An upload that one API begins and both go on with."""
    named: Any = {"bucket": "photos", "key": "parts"}
    begun = native.uploads.CreateUpload(uploads_pb2.CreateUploadRequest(**named), metadata=native.metadata)
    head = uploads_pb2.UploadPartHeader(**named, upload_id=begun.upload_id, number=1)
    messages = [uploads_pb2.UploadPartRequest(header=head)]
    messages += [uploads_pb2.UploadPartRequest(data=LARGE[place : place + MIB]) for place in range(0, len(LARGE), MIB)]
    messages[-1].last = True
    first = native.uploads.UploadPart(iter(messages), metadata=native.metadata)
    second = s3.upload_part(Bucket="photos", Key="parts", UploadId=begun.upload_id, PartNumber=2, Body=b"tail")
    etags = (first.etag, second["ETag"].strip('"'))
    parts = [uploads_pb2.UploadedPart(number=number, etag=etag) for number, etag in enumerate(etags, 1)]
    request = uploads_pb2.CompleteUploadRequest(**named, upload_id=begun.upload_id, parts=parts)
    completed = native.uploads.CompleteUpload(request, metadata=native.metadata)
    assert native.uploads.CompleteUpload(request, metadata=native.metadata) == completed
    assert s3.get_object(Bucket="photos", Key="parts")["Body"].read() == LARGE + b"tail" == native.get("parts")
    _some_of_the_parts(native, s3)


def _some_of_the_parts(native: Native, s3: Any) -> None:
    """Each way to ask for less than all, of the object and of a link to it."""
    s3.put_object(Bucket="photos", Key="link", Metadata={LINK_METADATA: "parts"})
    for key in ("parts", "link"):
        assert native.get(key, offset=len(LARGE) - 3, length=5) == b"endta"
        assert native.get(key, offset=len(LARGE) + 1, length=2**63 - 1) == native.get(key, offset=-3) == b"ail"
        second = s3.get_object(Bucket="photos", Key=key, PartNumber=2)
        assert (second["Body"].read(), second["PartsCount"]) == (b"tail", 2)
        assert second["ContentRange"] == f"bytes {len(LARGE)}-{len(LARGE) + 3}/{len(LARGE) + 4}"
        for before in (0, 3):  # the second part as it is stored, and with some of the first
            copy = {"Bucket": "photos", "Key": "copy"}
            copy["UploadId"] = s3.create_multipart_upload(**copy)["UploadId"]
            wanted = f"bytes={len(LARGE) - before}-{len(LARGE) + 3}"
            part = s3.upload_part_copy(**copy, PartNumber=1, CopySource=f"photos/{key}", CopySourceRange=wanted)
            named = [{"PartNumber": 1, "ETag": part["CopyPartResult"]["ETag"]}]
            s3.complete_multipart_upload(**copy, MultipartUpload={"Parts": named})
            assert native.get("copy") == b"endtail"[3 - before :]


def _encrypted(native: Native, s3: Any) -> None:
    """As the bucket says by default; objects under a client's key are S3's alone."""
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms"}}
    s3.put_bucket_encryption(Bucket="photos", ServerSideEncryptionConfiguration={"Rules": [rule]})
    native.put("sealed", LARGE)
    read = s3.get_object(Bucket="photos", Key="sealed")
    assert (read["ServerSideEncryption"], read["Body"].read()) == ("aws:kms", LARGE)
    assert native.get("sealed") == LARGE
    s3.put_object(Bucket="photos", Key="own-key", Body=b"data", SSECustomerAlgorithm="AES256", SSECustomerKey="k" * 32)
    assert _refusal(native, "own-key") == (grpc.StatusCode.INVALID_ARGUMENT, "CustomerKeyNeeded")
