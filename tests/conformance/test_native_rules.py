"""Uploads in parts, leases, watches and relationships over gRPC keep the rules that S3 requests keep."""

from __future__ import annotations

import json
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from typing import Any

import grpc
import pytest

from dataplane.native.v1 import (
    auth_pb2,
    auth_pb2_grpc,
    leases_pb2,
    leases_pb2_grpc,
    objects_pb2,
    objects_pb2_grpc,
    search_pb2,
    search_pb2_grpc,
    uploads_pb2,
    uploads_pb2_grpc,
    watch_pb2,
    watch_pb2_grpc,
)
from tests.support.bucket_logs import FIELDS, flush, let_logs_in, lines_of, log_into
from tests.support.bucket_policies import hold_policy, statement
from tests.support.identities import allow, document, new_user
from tests.support.s3_node import App, S3Node, refusal
from tests.support.waiting import PATIENCE_SECONDS, wait_until

STUBS: tuple[Any, ...] = (
    auth_pb2_grpc.AuthServiceStub,
    leases_pb2_grpc.LeaseServiceStub,
    objects_pb2_grpc.ObjectServiceStub,
    search_pb2_grpc.SearchServiceStub,
    uploads_pb2_grpc.UploadServiceStub,
    watch_pb2_grpc.WatchServiceStub,
)


class Native:
    """The gRPC calls of one app."""

    def __init__(self, channel: grpc.Channel, app: App, token: str = "") -> None:
        self._stubs = [stub(channel) for stub in STUBS]
        self._metadata = [("authorization", f"Bearer {token or f'{app.access_key}:{app.secret_key}'}")]

    def __getattr__(self, name: str) -> Callable[[Any], Any]:
        method = next(getattr(stub, name) for stub in self._stubs if hasattr(stub, name))
        return lambda request: method(request, metadata=self._metadata, timeout=PATIENCE_SECONDS)

    def begin(self, bucket: str, key: str) -> dict[str, str]:
        made = self.CreateUpload(uploads_pb2.CreateUploadRequest(bucket=bucket, key=key))
        return {"bucket": bucket, "key": key, "upload_id": made.upload_id}

    def part(self, upload: dict[str, str], data: bytes = b"data") -> str:
        header = uploads_pb2.UploadPartHeader(**upload, number=1)
        return str(self.UploadPart(iter([uploads_pb2.UploadPartRequest(header=header, data=data, last=True)])).etag)

    def complete(self, upload: dict[str, str], etag: str) -> Any:
        return self.CompleteUpload(uploads_pb2.CompleteUploadRequest(**upload, parts=[{"number": 1, "etag": etag}]))

    def abort(self, upload: dict[str, str]) -> None:
        self.AbortUpload(uploads_pb2.AbortUploadRequest(**upload))

    def upload(self, bucket: str, key: str) -> Any:
        upload = self.begin(bucket, key)
        return self.complete(upload, self.part(upload))

    def later_steps(self, upload: dict[str, str], etag: str) -> list[str]:
        """Return the error of each call that continues an upload."""
        return [error_of(self.part, upload), error_of(self.complete, upload, etag), error_of(self.abort, upload)]


def error_of(call: Callable[..., Any], *arguments: Any) -> str:
    """Return the name of the error that ends a call, or "" if it succeeds."""
    try:
        call(*arguments)
    except grpc.RpcError as error:
        return str(dict(error.trailing_metadata())["anvil-error"])
    return ""


@pytest.fixture(scope="module")
def channel(s3_node: S3Node) -> Iterator[grpc.Channel]:
    with grpc.insecure_channel(s3_node.main.url.removeprefix("http://")) as channel:
        yield channel


@pytest.fixture
def owner(s3_node: S3Node, channel: grpc.Channel) -> Native:
    return Native(channel, s3_node.main)


def test_every_step_of_an_upload_is_authorized(
    s3_node: S3Node, channel: grpc.Channel, owner: Native, bucket: str
) -> None:
    user, app = new_user(s3_node, document(allow("s3:*", resource=f"arn:aws:s3:::{bucket}/mine/*")))
    confined, stranger = Native(channel, app), Native(channel, s3_node.other)
    upload = owner.begin(bucket, "theirs")
    etag = owner.part(upload)
    for caller in (confined, stranger):
        assert error_of(caller.begin, bucket, "theirs") == "AccessDenied"
        assert caller.later_steps(upload, etag) == ["AccessDenied"] * 3
    assert confined.later_steps({**upload, "key": "mine/a"}, etag) == ["NoSuchUpload"] * 3
    assert error_of(owner.begin, bucket, "_anvil/a") == "InvalidKey"
    assert confined.upload(bucket, "mine/a").size == 4

    begun = confined.begin(bucket, "mine/b")
    s3_node.main.client("iam").update_access_key(UserName=user, AccessKeyId=app.access_key, Status="Inactive")
    wait_until(lambda: error_of(confined.part, begun) == "InvalidCredential", "the disabled key is refused")
    hold_policy(s3_node, bucket, statement(bucket, ["s3:PutObject", "s3:AbortMultipartUpload"], Effect="Deny"))
    wait_until(lambda: error_of(owner.begin, bucket, "other") == "AccessDenied", "the Deny applies")
    assert owner.later_steps(upload, etag) == ["AccessDenied"] * 3


def test_a_token_for_writing_can_abort_its_upload(
    s3_node: S3Node, channel: grpc.Channel, owner: Native, bucket: str
) -> None:
    app = s3_node.main
    asked = auth_pb2.GetAccessTokenRequest(
        client_id=app.access_key, client_secret=app.secret_key, scopes=[f"object:write|{bucket}/mine/*"]
    )
    scoped = Native(channel, app, owner.GetAccessToken(asked).access_token)
    scoped.abort(scoped.begin(bucket, "mine/a"))
    assert error_of(scoped.abort, owner.begin(bucket, "theirs")) == "AccessDenied"


def test_a_token_for_a_bucket_can_read_its_index(
    s3_node: S3Node, channel: grpc.Channel, owner: Native, bucket: str
) -> None:
    app = s3_node.main
    asked = auth_pb2.GetAccessTokenRequest(
        client_id=app.access_key, client_secret=app.secret_key, scopes=[f"bucket:read|{bucket}"]
    )
    scoped = Native(channel, app, owner.GetAccessToken(asked).access_token)
    assert error_of(scoped.GetIndex, search_pb2.GetIndexRequest(bucket=bucket)) == "NoSuchResource"
    assert error_of(scoped.CreateIndex, search_pb2.CreateIndexRequest(bucket=bucket)) == "AccessDenied"


def test_an_upload_gets_the_default_retention(s3: Any, owner: Native, locked: str) -> None:
    rule = {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}
    s3.put_object_lock_configuration(
        Bucket=locked, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule}
    )
    version_id = owner.upload(locked, "a").version_id
    assert refusal(s3.delete_object, Bucket=locked, Key="a", VersionId=version_id) == (403, "AccessDenied")


@pytest.mark.slow
def test_an_upload_is_encrypted_as_the_bucket_asks(s3: Any, owner: Native, bucket: str, key: dict[str, Any]) -> None:
    customer = s3.create_multipart_upload(
        Bucket=bucket, Key="c", SSECustomerAlgorithm="AES256", SSECustomerKey="k" * 32
    )
    assert (
        error_of(owner.part, {"bucket": bucket, "key": "c", "upload_id": customer["UploadId"]}) == "CustomerKeyNeeded"
    )
    default = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": key["arn"]}}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [default]})

    def is_encrypted() -> bool:
        owner.upload(bucket, "a")
        return bool(s3.head_object(Bucket=bucket, Key="a").get("SSEKMSKeyId") == key["arn"])

    wait_until(is_encrypted, "the upload has the bucket's key")
    assert s3.get_object(Bucket=bucket, Key="a")["Body"].read() == b"data"


@pytest.mark.slow
def test_an_upload_keeps_the_quota(s3_node: S3Node, owner: Native, bucket: str) -> None:
    upload = owner.begin(bucket, "a")
    s3_node.manage("buckets_set_quota", "--bucket", bucket, "--bytes", "10")
    wait_until(lambda: error_of(owner.part, upload, bytes(11)) == "StorageQuotaExceeded", "the quota binds")


def test_the_access_log_names_every_object_lease_and_watch(
    s3_node: S3Node, channel: grpc.Channel, s3: Any, owner: Native, new_bucket: Callable[..., str]
) -> None:
    bucket, target, stranger = new_bucket(), new_bucket(), Native(channel, s3_node.other)
    let_logs_in(s3, target)
    log_into(s3_node.main, bucket, target)
    lease = leases_pb2.AcquireLeaseRequest(bucket=bucket, name="a b\n", ttl_seconds=60, idempotency_key="once")
    logged: set[tuple[str, str, str]] = set()

    def is_logged() -> bool:
        """Another worker learns of the rule, and writes its lines, a moment later."""
        owner.upload(bucket, "a")
        list(owner.GetObjects(objects_pb2.GetObjectsRequest(bucket=bucket, keys=["a", "missing"])))
        owner.AcquireLease(lease)
        assert error_of(stranger.AcquireLease, lease) == "AccessDenied"
        watch = owner.Watch(watch_pb2.WatchRequest(bucket=bucket))
        next(watch)
        watch.cancel()
        s3.rename_object(Bucket=bucket, Key="b", RenameSource="a")
        lines = [dict(zip(FIELDS, line, strict=True)) for line in lines_of(s3, target, flush(s3_node.main, bucket))]
        logged.update((line["operation"], line["key"], line["status"]) for line in lines)
        return logged >= {
            ("REST.POST.UPLOADS", "a", "200"),
            ("REST.PUT.PART", "a", "200"),
            ("REST.POST.UPLOAD", "a", "200"),
            ("BATCH.GET.OBJECT", "a", "200"),
            ("BATCH.GET.OBJECT", "missing", "404"),
            ("REST.PUT.LEASE", "a%20b%0A", "200"),
            ("REST.PUT.LEASE", "a%20b%0A", "403"),
            ("REST.GET.BUCKET", "-", "200"),
            ("BATCH.DELETE.OBJECT", "a", "204"),
        }

    wait_until(is_logged, "all calls are in the log")


def test_a_watch_shows_no_more_of_an_encrypted_object_than_a_listing(s3: Any, owner: Native, bucket: str) -> None:
    watch = owner.Watch(watch_pb2.WatchRequest(bucket=bucket))
    next(watch)
    s3.put_object(Bucket=bucket, Key="a", Body=b"secret", SSECustomerAlgorithm="AES256", SSECustomerKey="k" * 32)
    [change] = next(reply.changes for reply in watch if reply.changes)
    watch.cancel()
    [listed] = s3.list_objects_v2(Bucket=bucket)["Contents"]
    assert (change.key, change.size, f'"{change.etag}"') == ("a", listed["Size"], listed["ETag"])


def is_admitted_by_authzen(app: App, **headers: str) -> bool:
    question = {
        "subject": {"type": "user", "id": "a"},
        "action": {"name": "read"},
        "resource": {"type": "none", "id": "a"},
    }
    sent = {"Authorization": f"Bearer {app.access_key}:{app.secret_key}", **headers}
    request = urllib.request.Request(f"{app.url}/access/v1/evaluation", json.dumps(question).encode(), sent)
    with pytest.raises(urllib.error.HTTPError) as caught:
        urllib.request.urlopen(request, timeout=PATIENCE_SECONDS)
    with caught.value:
        return {400: True, 403: False}[caught.value.code]  # The schema has no such type.


@pytest.mark.parametrize(("network", "allowed"), [("127.0.0.0/8", True), ("10.0.0.0/8", False)])
def test_iam_policies_govern_relationships(s3_node: S3Node, channel: grpc.Channel, network: str, allowed: bool) -> None:
    authzed = pytest.importorskip("authzed.api.v1.permission_service_pb2")
    service = pytest.importorskip("authzed.api.v1.permission_service_pb2_grpc")
    elsewhere = allow("relation:*", Effect="Deny", Condition={"NotIpAddress": {"aws:SourceIp": network}})
    _, app = new_user(s3_node, document(allow("relation:read"), elsewhere))
    metadata = [("authorization", f"Bearer {app.access_key}:{app.secret_key}")]
    read = service.PermissionsServiceStub(channel).ReadRelationships
    request = authzed.ReadRelationshipsRequest(relationship_filter={"resource_type": "folder"})
    assert error_of(lambda: list(read(request, metadata=metadata))) == ("" if allowed else "AccessDenied")
    assert is_admitted_by_authzen(app, **{"anvil-client-address": "10.0.0.1"}) is allowed


def test_policies_see_the_preconditions_of_a_call(s3_node: S3Node, owner: Native, bucket: str) -> None:
    hold_policy(
        s3_node,
        bucket,
        statement(bucket, "s3:PutObject", Effect="Deny", Condition={"Null": {"s3:if-none-match": "true"}}),
        statement(bucket, "s3:DeleteObject", Effect="Deny", Condition={"Null": {"s3:if-match": "true"}}),
        statement(bucket, "s3:*", Effect="Deny", Condition={"StringNotEquals": {"s3:authType": "REST-HEADER"}}),
    )

    def put(**conditions: Any) -> Any:
        header = objects_pb2.PutObjectHeader(bucket=bucket, key="k", conditions=conditions)
        return owner.PutObject(iter([objects_pb2.PutObjectRequest(header=header, data=b"x", last=True)]))

    assert error_of(put) == "AccessDenied"
    etag = put(absent=True).etag
    copy = {"bucket": bucket, "key": "copy", "source_bucket": bucket, "source_key": "k"}
    assert error_of(owner.CopyObject, objects_pb2.CopyObjectRequest(**copy)) == "AccessDenied"
    owner.CopyObject(objects_pb2.CopyObjectRequest(**copy, conditions={"absent": True}))
    upload = owner.begin(bucket, "parts")
    parts = [{"number": 1, "etag": owner.part(upload)}]
    assert error_of(owner.CompleteUpload, uploads_pb2.CompleteUploadRequest(**upload, parts=parts)) == "AccessDenied"
    owner.CompleteUpload(uploads_pb2.CompleteUploadRequest(**upload, parts=parts, if_absent=True))
    assert error_of(owner.DeleteObject, objects_pb2.DeleteObjectRequest(bucket=bucket, key="k")) == "AccessDenied"
    owner.DeleteObject(objects_pb2.DeleteObjectRequest(bucket=bucket, key="k", conditions={"etag": etag}))
