"""The policy, expiry and status of a service account, its user and its groups hold on every access path."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

import grpc
import pytest
import requests

from dataplane.native.v1 import auth_pb2, auth_pb2_grpc, uploads_pb2, uploads_pb2_grpc
from tests.support.bucket_policies import hold_policy, statement
from tests.support.console_person import ConsolePerson
from tests.support.identities import allow, document, name, settles, trust
from tests.support.minio_admin import add_service_account, add_user, admin, policy
from tests.support.requests.replication import replicate, rule, wait_for
from tests.support.s3_node import App, S3Node, refusal
from tests.support.waiting import PATIENCE_SECONDS

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def channel(s3_node: S3Node) -> Iterator[grpc.Channel]:
    with grpc.insecure_channel(s3_node.main.url.removeprefix("http://")) as opened:
        yield opened


class AccessPaths:
    """Everything that the holder of a key can derive from it while it is valid."""

    def __init__(self, node: S3Node, channel: grpc.Channel, key: App, bucket: str) -> None:
        self._key, self._bucket = key, bucket
        self._s3, self._s3_v2 = key.s3(signature_version="s3v4"), key.s3(signature_version="s3")
        self._session = key.with_key(key.client("sts").get_session_token()["Credentials"])
        request = auth_pb2.GetAccessTokenRequest(client_id=key.access_key, client_secret=key.secret_key)
        self._token = auth_pb2_grpc.AuthServiceStub(channel).GetAccessToken(request).access_token
        self._uploads = uploads_pb2_grpc.UploadServiceStub(channel)
        self._console = ConsolePerson(node.process, key.access_key, key.secret_key)

    def results(self, folder: str) -> dict[str, bool]:
        """Return whether each path gives access to the folder."""
        bucket, key = self._bucket, f"{folder}/object"
        form, target = self._s3.generate_presigned_post(bucket, key), {"Bucket": bucket, "Key": key}
        return {
            "S3": self._key.raw("PUT", f"/{bucket}/{key}").status == 200,
            "session": self._session.raw("PUT", f"/{bucket}/{key}").status == 200,
            "presigned": requests.put(self._s3.generate_presigned_url("put_object", target)).ok,
            "presigned V2": requests.put(self._s3_v2.generate_presigned_url("put_object", target)).ok,
            "form": requests.post(form["url"], data=form["fields"], files={"file": b"x"}).ok,
            "gRPC key": self._starts_upload(f"{self._key.access_key}:{self._key.secret_key}", key),
            "gRPC token": self._starts_upload(self._token, key),
            "console": "visible.txt" in self._console.get(f"control/bucket/objects/{bucket}/?prefix={folder}/")[1],
        }

    def expect(self, folder: str, *, allowed: bool) -> None:
        results = self.results(folder)
        assert results == dict.fromkeys(results, allowed)

    def _starts_upload(self, bearer: str, key: str) -> bool:
        request = uploads_pb2.CreateUploadRequest(bucket=self._bucket, key=key)
        try:
            self._uploads.CreateUpload(
                request, metadata=[("authorization", f"Bearer {bearer}")], timeout=PATIENCE_SECONDS
            )
        except grpc.RpcError as error:
            assert error.code() in (grpc.StatusCode.PERMISSION_DENIED, grpc.StatusCode.UNAUTHENTICATED)
            return False
        return True


def folder_policy(bucket: str, folder: str) -> Any:
    listing = allow("s3:ListBucket", Condition={"StringLike": {"s3:prefix": f"{folder}/*"}})
    return policy(allow("s3:PutObject", resource=f"arn:aws:s3:::{bucket}/{folder}/*"), listing)


def test_limits_hold_on_every_path_and_worker(s3_node: S3Node, channel: grpc.Channel, s3: Any, bucket: str) -> None:
    root, parent, group = s3_node.main, s3_node.add_app("default", ("*", "*")), name("group")
    key = add_service_account(parent, policy=folder_policy(bucket, "in"))
    account = {"accessKey": key.access_key}
    user = admin(root, "info-service-account", **account)["parentUser"]
    admin(root, "update-group-members", {"group": group, "members": [user]})
    for folder in ("in", "out"):
        s3.put_object(Bucket=bucket, Key=f"{folder}/visible.txt")
    to_user = {"AWS": f"arn:aws:iam::default:user/{user}"}
    hold_policy(s3_node, bucket, statement(bucket, "s3:PutObject", "/*", Principal=to_user))
    paths = AccessPaths(s3_node, channel, key, bucket)

    def change(path: str, body: Any = None, *, allowed: bool, **query: str) -> None:
        admin(root, path, body, **query)
        settles(key, "PUT", f"/{bucket}/in/object", 200 if allowed else 403)
        paths.expect("in", allowed=allowed)

    change("update-service-account", {"newName": "renaming keeps the policy"}, allowed=True, **account)
    paths.expect("out", allowed=False)
    change("update-service-account", {"newPolicy": folder_policy(bucket, "out")}, allowed=False, **account)
    change("update-service-account", {"newPolicy": policy()}, allowed=True, **account)
    change("set-group-status", group=group, status="disabled", allowed=False)
    change("set-group-status", group=group, status="enabled", allowed=True)

    def restore(path: str, body: Any = None, **query: str) -> AccessPaths:
        admin(root, path, body, **query)
        settles(key, "PUT", f"/{bucket}/in/object", 200)
        return AccessPaths(s3_node, channel, key, bucket)

    change("set-user-status", accessKey=user, status="disabled", allowed=False)
    paths = restore("set-user-status", accessKey=user, status="enabled")
    change("update-service-account", {"newStatus": "off"}, allowed=False, **account)
    paths = restore("update-service-account", {"newStatus": "on"}, **account)
    soon = datetime.now(UTC) + timedelta(seconds=4)
    change("update-service-account", {"newExpiration": soon.isoformat()}, allowed=False, **account)
    with pytest.raises(AssertionError):
        ConsolePerson(s3_node.process, key.access_key, key.secret_key)
    paths = restore("update-service-account", {"newExpiration": "1970-01-01T00:00:00Z"}, **account)
    change("delete-service-account", allowed=False, **account)

    successor = add_service_account(parent, **account)
    settles(successor, "PUT", f"/{bucket}/in/object", 200)
    paths.expect("in", allowed=False)


def test_replication_runs_within_the_limits_of_the_account(
    s3_node: S3Node, s3: Any, versioned: str, target: str
) -> None:
    closed = allow("s3:*", resource=f"arn:aws:s3:::{target}/closed", Effect="Deny")
    key = add_service_account(s3_node.main, policy=policy(allow("s3:*")))
    replicate(key.s3(), versioned, rule(target))
    admin(
        s3_node.main, "update-service-account", {"newPolicy": policy(allow("s3:*"), closed)}, accessKey=key.access_key
    )
    for each, outcome in (("open", "COMPLETED"), ("closed", "FAILED")):
        s3.put_object(Bucket=versioned, Key=each)
        wait_for(s3, versioned, outcome, each)
    admin(s3_node.main, "update-service-account", {"newStatus": "off"}, accessKey=key.access_key)
    s3.put_object(Bucket=versioned, Key="late")
    wait_for(s3, versioned, "FAILED", "late")


def test_a_role_does_not_lift_the_limits(s3_node: S3Node) -> None:
    root, rights = s3_node.main, allow("sts:AssumeRole")
    user = add_user(root, rights)
    trusting = trust({"AWS": f"arn:aws:iam::default:user/{user.access_key}"})
    arn = root.client("iam").create_role(RoleName=name("role"), AssumeRolePolicyDocument=trusting)["Role"]["Arn"]
    sts = user.client("sts")
    sts.assume_role(RoleArn=arn, RoleSessionName="any")
    issued = sts.assume_role(RoleArn="arn:xxx:xxx:xxx:xxxx", RoleSessionName="any", Policy=document(rights))
    for caller in (add_service_account(user), user.with_key(issued["Credentials"])):
        assert refusal(caller.client("sts").assume_role, RoleArn=arn, RoleSessionName="any") == (403, "AccessDenied")
    assert refusal(sts.assume_role, RoleArn=arn.replace("role/", "rol/"), RoleSessionName="any")[0] == 400
