"""The audit entries that calls on the API port leave. The node trusts the tests as a proxy."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import grpc
import pytest

from dataplane.native.v1 import auth_pb2, auth_pb2_grpc
from tests.support.s3_node import App, S3Node, refusal
from tests.support.waiting import wait_until


def entry_from(node: S3Node, address: str, action: str) -> dict[str, Any]:
    wait_until(lambda: node.audit_entries(client_address=address, action=action), f"{action} is audited")
    return node.audit_entries(client_address=address, action=action)[0]


def client_at(address: str, app: App, service: str) -> Any:
    client = app.client(service)
    client.meta.events.register(
        "before-send", lambda request, **_: request.headers.update({"X-Forwarded-For": address})
    )
    return client


def test_changes_have_the_clients_address(s3_node: S3Node, bucket: str) -> None:
    client_at("192.0.2.41", s3_node.main, "s3").put_bucket_tagging(
        Bucket=bucket, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]}
    )
    assert entry_from(s3_node, "192.0.2.41", "bucket.put_document")["target"] == bucket


def test_sts_calls_are_audited_without_secrets(s3_node: S3Node) -> None:
    app, address = s3_node.main, "192.0.2.42"
    reply = client_at(address, app, "sts").get_federation_token(Name="ann")
    assert refusal(client_at(address, replace(app, secret_key="wrong"), "sts").get_session_token)[0] == 403
    entry, issued = entry_from(s3_node, address, "auth.sts"), reply["Credentials"]
    assert (entry["target"], entry["tenant"]) == (reply["FederatedUser"]["Arn"], "default")
    assert (entry["after"]["issued_key"], entry["after"]["signing_key"]) == (issued["AccessKeyId"], app.access_key)
    assert not any(issued[name][:30] in str(entry) for name in ("SecretAccessKey", "SessionToken"))
    failure = entry_from(s3_node, address, "auth.sts_failed")
    assert (failure["target"], failure["after"]["error"]) == (app.access_key, "SignatureDoesNotMatch")


def test_native_tokens_are_audited(s3_node: S3Node) -> None:
    app, address = s3_node.main, "192.0.2.43"
    with grpc.insecure_channel(app.url.removeprefix("http://"), [("grpc.enable_http_proxy", 0)]) as channel:
        get_token, metadata = auth_pb2_grpc.AuthServiceStub(channel).GetAccessToken, [("x-forwarded-for", address)]
        get_token(
            auth_pb2.GetAccessTokenRequest(client_id=app.access_key, client_secret=app.secret_key), metadata=metadata
        )
        with pytest.raises(grpc.RpcError):
            get_token(
                auth_pb2.GetAccessTokenRequest(client_id=app.secret_key, client_secret=app.access_key),
                metadata=metadata,
            )
    assert entry_from(s3_node, address, "auth.native_token")["target"] == app.access_key
    assert app.secret_key not in str(entry_from(s3_node, address, "auth.native_token_failed"))
