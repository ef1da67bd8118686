"""Changes by the native API of a node, with the permissions of S3."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import Any

import grpc

from dataplane.native.v1 import watch_pb2, watch_pb2_grpc
from tests.integration.node.conftest import StartNode
from tests.support.waiting import wait_until

DENIED, EXHAUSTED = grpc.StatusCode.PERMISSION_DENIED, grpc.StatusCode.RESOURCE_EXHAUSTED


def test_a_bucket_policy_lets_an_app_watch_a_folder(start_node: StartNode) -> None:
    node = start_node(environ={"WORKERS": "1", "MAX_WATCHES": "2"})  # one for each tenant
    node.wait_ready()
    s3, named = node.s3(), ("--tenant-name", "default", "--app-name", "watcher")
    issued = json.loads(node.command("apps_create", *named, "--format", "json").stdout)
    s3.create_bucket(Bucket="photos")
    statement = {
        "Effect": "Allow",
        "Principal": {"AWS": "arn:aws:iam::default:user/watcher"},
        "Action": "s3:ListBucket",
        "Resource": "arn:aws:s3:::photos",
        "Condition": {"StringLike": {"s3:prefix": "in/*"}},
    }
    s3.put_bucket_policy(Bucket="photos", Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    bearer = (("authorization", f"Bearer {issued['client_id']}:{issued['client_secret']}"),)
    with grpc.insecure_channel(node.description["api_address"]) as channel:
        stub: Any = watch_pb2_grpc.WatchServiceStub(channel)  # type: ignore[no-untyped-call]

        def watch(prefix: str) -> Any:
            return stub.Watch(watch_pb2.WatchRequest(bucket="photos", prefix=prefix), metadata=bearer, timeout=300)

        def refusal(prefix: str) -> grpc.StatusCode | None:
            """None where the watch begins."""
            call = watch(prefix)
            try:
                next(call)
            except grpc.RpcError as error:
                return error.code()  # type: ignore[no-any-return,attr-defined]
            call.cancel()
            return None

        def accepted_watch() -> Any:
            call = watch("in/")
            with suppress(grpc.RpcError):
                next(call)
                return call
            return None

        wait_until(lambda: refusal("in/") is None, "the worker knows the policy")
        assert refusal("") is DENIED
        call = wait_until(accepted_watch, "the node has noticed that the first watch was cancelled")
        assert refusal("in/") is EXHAUSTED
        s3.put_object(Bucket="photos", Key="out/1")
        s3.put_object(Bucket="photos", Key="in/1")
        changes = next(reply.changes for reply in call if reply.changes)
        assert [change.key for change in changes] == ["in/1"]
        call.cancel()
        wait_until(lambda: refusal("in/") is None, "a cancelled call frees its watch")
        s3.delete_bucket_policy(Bucket="photos")
        wait_until(lambda: refusal("in/") is DENIED, "the policy is gone")
    assert node.stop() == 0
