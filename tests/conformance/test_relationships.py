"""A bucket that relationships open: to the members of a group, on every worker, for as long as they are members."""

from __future__ import annotations

import json
import tempfile
import urllib.request
from typing import Any, Final

import grpc
import pytest

from dataplane.native.v1 import objects_pb2, objects_pb2_grpc
from tests.support.s3_node import App, S3Node, refusal, signed_headers
from tests.support.worker_connections import connect_to_every_worker

WORKERS: Final = 2


def natively_listed(app: App, bucket: str) -> list[str]:
    with grpc.insecure_channel(app.url.removeprefix("http://")) as channel:
        stub: Any = objects_pb2_grpc.ObjectServiceStub(channel)  # type: ignore[no-untyped-call]
        bearer = f"Bearer {app.access_key}:{app.secret_key}"
        request = objects_pb2.ListObjectsRequest(bucket=bucket)
        return [each.key for each in stub.ListObjects(request, metadata=(("authorization", bearer),)).objects]


def decided(app: App, user: str, permission: str, name: str, kind: str = "folder") -> Any:
    """As API gateways ask, by AuthZEN."""
    question = {
        "subject": {"type": "user", "id": user},
        "action": {"name": permission},
        "resource": {"type": kind, "id": name},
    }
    headers = {"Authorization": f"Bearer {app.access_key}:{app.secret_key}"}
    request = urllib.request.Request(f"{app.url}/access/v1/evaluation", json.dumps(question).encode(), headers)
    with urllib.request.urlopen(request, timeout=app.timeout_seconds) as reply:
        return json.load(reply)


@pytest.mark.slow
def test_who_leaves_the_group_has_lost_access_on_every_worker(s3_node: S3Node, s3: Any, bucket: str) -> None:
    ann = s3_node.add_app("default")
    name = next(row["app"] for row in s3_node.manage("credentials_list") if row["client_id"] == ann.access_key)
    member = f"group:{bucket}#member@user:{name}"
    s3.put_object(Bucket=bucket, Key="2026/trips/sea.jpg", Body=b"sea")
    s3.put_object(Bucket=bucket, Key="2025/secret", Body=b"x")
    get = {"Bucket": bucket, "Key": "2026/trips/sea.jpg"}
    assert refusal(ann.s3().get_object, **get) == (403, "AccessDenied")

    s3_node.manage("buckets_set_relations", "--bucket", bucket, "--allow", "true")
    tenant = ("--tenant-name", "default")
    s3_node.manage("relation_add", *tenant, f"folder:{bucket}/2026#reader@group:{bucket}#member", member)
    path = f"/{bucket}/2026/trips/sea.jpg"
    connections = connect_to_every_worker(s3_node.process, WORKERS, 1)

    def statuses() -> list[int]:
        found = []
        for connection in connections:
            connection.request("GET", path, headers=signed_headers(ann, "GET", path, {}, headers={}))
            reply = connection.getresponse()
            reply.read()
            found.append(reply.status)
        return found

    try:
        assert statuses() == [200] * WORKERS
        client = ann.s3()
        assert client.get_object(**get)["Body"].read() == b"sea"
        listed = client.list_objects_v2(Bucket=bucket)
        assert [row["Key"] for row in listed["Contents"]] == ["2026/trips/sea.jpg"]
        assert natively_listed(ann, bucket) == ["2026/trips/sea.jpg"]
        assert decided(s3_node.main, name, "write", f"{bucket}/2026") == {"decision": False}
        assert decided(s3_node.main, name, "read", f"{bucket}/2026") == {"decision": True}
        assert decided(s3_node.main, name, "read", f"{bucket}/2026/trips/sea.jpg", "object") == {"decision": True}
        assert decided(s3_node.main, name, "read", f"{bucket}/2025/secret", "object") == {"decision": False}
        assert refusal(client.get_object, Bucket=bucket, Key="2025/secret") == (403, "AccessDenied")
        assert refusal(client.put_object, **get, Body=b"x") == (403, "AccessDenied")
        assert bucket in [row["Name"] for row in client.list_buckets()["Buckets"]]
        s3_node.manage("relation_remove", *tenant, member)
        assert statuses() == [403] * WORKERS
        assert refusal(client.list_objects_v2, Bucket=bucket) == (403, "AccessDenied")
    finally:
        for connection in connections:
            connection.close()


@pytest.mark.slow
def test_who_is_banned_from_a_subfolder_neither_reads_nor_lists_it(s3_node: S3Node, bucket: str) -> None:
    tenant = ("--tenant-name", "banning")
    s3_node.manage("tenants_create", "--name", "banning")
    s3, ann, bucket = s3_node.add_app("banning", ("*", "*")).s3(), s3_node.add_app("banning"), f"{bucket}-bans"
    name = next(row["app"] for row in s3_node.manage("credentials_list") if row["client_id"] == ann.access_key)
    s3.create_bucket(Bucket=bucket)
    shown, hidden = ["team/hr/open/rules", "team/plan"], ["team/hr/pay", "team/legal/case"]
    for key in (*shown, *hidden):
        s3.put_object(Bucket=bucket, Key=key, Body=b"x")
    with tempfile.NamedTemporaryFile("w") as schema:
        schema.write("""
            definition user {}
            definition folder {
                relation reader: user
                relation banned: user
                permission read = reader - banned
                permission list = read
            }""")
        schema.flush()
        s3_node.manage("relation_schema", *tenant, schema.name)
    s3_node.manage("buckets_set_relations", "--bucket", bucket, "--allow", "true")
    facts = ("team#reader", "team/hr#banned", "team/legal#banned", "team/hr/open#reader")
    s3_node.manage("relation_add", *tenant, *(f"folder:{bucket}/{fact}@user:{name}" for fact in facts))

    client = ann.s3()
    for key in shown:
        assert client.get_object(Bucket=bucket, Key=key)["Body"].read() == b"x"
    for key in hidden:
        assert refusal(client.get_object, Bucket=bucket, Key=key) == (403, "AccessDenied")
    for prefix in ("", "team/"):
        assert [row["Key"] for row in client.list_objects_v2(Bucket=bucket, Prefix=prefix)["Contents"]] == shown
    folders = client.list_objects_v2(Bucket=bucket, Prefix="team/", Delimiter="/")["CommonPrefixes"]
    assert folders == [{"Prefix": "team/hr/"}]
    assert natively_listed(ann, bucket) == shown
    assert refusal(client.list_objects_v2, Bucket=bucket, Prefix="team/legal/") == (403, "AccessDenied")
    assert refusal(client.list_object_versions, Bucket=bucket, Prefix="team/") == (403, "AccessDenied")
