"""A bucket that relationships open: to the members of a group, on every worker, for as long as they are members."""

from __future__ import annotations

import json
import sqlite3
import tempfile
import urllib.request
from contextlib import closing
from pathlib import Path
from typing import Any, Final

import grpc
import pytest

from anvil_cli.s3.watch import follow_events
from dataplane.native.v1 import objects_pb2, objects_pb2_grpc
from tests.conformance.test_listen_notification import EVERYTHING, caller, keys
from tests.support import text_search
from tests.support.programs.personaldb import SCHEMA, Device
from tests.support.s3_node import App, S3Node, refusal, signed_headers
from tests.support.waiting import wait_until
from tests.support.worker_connections import connect_to_every_worker

WORKERS: Final = 2


def natively_listed(app: App, bucket: str) -> list[str]:
    with grpc.insecure_channel(app.url.removeprefix("http://")) as channel:
        stub: Any = objects_pb2_grpc.ObjectServiceStub(channel)  # type: ignore[no-untyped-call]
        bearer = f"Bearer {app.access_key}:{app.secret_key}"
        request = objects_pb2.ListObjectsRequest(bucket=bucket)
        return [each.key for each in stub.ListObjects(request, metadata=(("authorization", bearer),)).objects]


def enable_bans(s3_node: S3Node, tenant: str, bucket: str) -> None:
    rules = "{ relation reader: user relation banned: user permission read = reader - banned permission list = read }"
    with tempfile.NamedTemporaryFile("w") as schema:
        schema.write(f"definition user {{}} definition folder {rules} definition object {rules}")
        schema.flush()
        s3_node.manage("relation_schema", "--tenant-name", tenant, schema.name)
    s3_node.manage("buckets_set_relations", "--bucket", bucket, "--allow", "true")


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
def test_a_ban_from_a_subfolder_holds_for_reads_listings_searches_and_watches(s3_node: S3Node, bucket: str) -> None:
    tenant = ("--tenant-name", "banning")
    s3_node.manage("tenants_create", "--name", "banning")
    owner = s3_node.add_app("banning", ("*", "*"))
    s3, ann, bucket = owner.s3(), s3_node.add_app("banning"), f"{bucket}-bans"
    name = next(row["app"] for row in s3_node.manage("credentials_list") if row["client_id"] == ann.access_key)
    s3.create_bucket(Bucket=bucket)
    shown, hidden = ["team/hr/open/rules", "team/plan"], ["team/hr/pay", "team/legal/case"]
    for key in (*shown, *hidden):
        s3.put_object(Bucket=bucket, Key=key, Body=b"invoice", ContentType="text/plain")
    enable_bans(s3_node, "banning", bucket)
    facts = ("team#reader", "team/hr#banned", "team/legal#banned", "team/hr/open#reader")
    s3_node.manage("relation_add", *tenant, *(f"folder:{bucket}/{fact}@user:{name}" for fact in facts))

    client = ann.s3()
    for key in shown:
        assert client.get_object(Bucket=bucket, Key=key)["Body"].read() == b"invoice"
    for key in hidden:
        assert refusal(client.get_object, Bucket=bucket, Key=key) == (403, "AccessDenied")
    for prefix in ("", "team/"):
        assert [row["Key"] for row in client.list_objects_v2(Bucket=bucket, Prefix=prefix)["Contents"]] == shown
    folders = client.list_objects_v2(Bucket=bucket, Prefix="team/", Delimiter="/")["CommonPrefixes"]
    assert folders == [{"Prefix": "team/hr/"}]
    assert natively_listed(ann, bucket) == shown
    assert refusal(client.list_objects_v2, Bucket=bucket, Prefix="team/legal/") == (403, "AccessDenied")
    assert refusal(client.list_object_versions, Bucket=bucket, Prefix="team/") == (403, "AccessDenied")

    assert (
        sorted(hit["key"] for hit in json.loads(ann.raw("POST", f"/{bucket}", "search", body=b"{}").body)["hits"])
        == shown
    )
    text_search.make_index(owner, bucket)
    assert text_search.keys(owner, bucket, "invoice") == {*shown, *hidden}
    assert text_search.keys(ann, bucket, "invoice") == set(shown)

    with closing(follow_events(caller(ann), bucket, [*EVERYTHING, ("initial", "true")], "")) as events:
        assert [keys(next(events)) for _ in shown] == shown
        assert next(events).kind == "bookmark"
        changes = (keys(event) for event in events if event.kind == "change")
        for key in (*hidden, *shown):
            s3.put_object(Bucket=bucket, Key=key)
        assert [next(changes) for _ in shown] == shown
        s3_node.manage("relation_add", *tenant, f"object:{bucket}/team/plan#banned@user:{name}")
        for key in reversed(shown):
            s3.delete_object(Bucket=bucket, Key=key)
        assert next(changes) == "team/hr/open/rules"


@pytest.mark.long
def test_a_ban_removes_rows_from_a_projection(s3_node: S3Node, bucket: str, tmp_path: Path) -> None:
    pytest.importorskip("apsw")
    s3_node.manage("tenants_create", "--name", "banning-rows")
    owner, bucket = s3_node.add_app("banning-rows", ("*", "*")), f"{bucket}-bans"
    s3, laptop = owner.s3(), Device(tmp_path / "laptop", owner)
    s3.create_bucket(Bucket=bucket)
    enable_bans(s3_node, "banning-rows", bucket)
    laptop.sql(SCHEMA)
    laptop.sql("INSERT INTO notes VALUES (1, 'milk', ''), (2, 'tea', ''), (20, 'jam', '')")
    laptop.anvil("create", "notes.db", "--group", f"{bucket}/notes")
    (laptop.folder / "wanted.json").write_text(json.dumps({"ann.db": {"notes": {"where": {"$reader": "ann"}}}}))
    laptop.anvil("project", "notes.db", "wanted.json")

    def titles() -> list[str] | None:
        reply = owner.raw("GET", f"/{bucket}/ann.db")
        if reply.status != 200:
            return None
        with closing(sqlite3.connect(":memory:")) as database:
            database.deserialize(reply.body)
            return [title for (title,) in database.execute("SELECT title FROM notes ORDER BY id")]

    def add(fact: str, expected: list[str]) -> None:
        s3_node.manage("relation_add", "--tenant-name", "banning-rows", f"{fact}@user:ann")
        wait_until(lambda: titles() == expected, f"the projection follows {fact}")

    add(f"folder:{bucket}/notes#reader", ["milk", "tea", "jam"])
    add(f"object:{bucket}/notes/notes/2#banned", ["milk", "jam"])
    add(f"folder:{bucket}/notes/notes#banned", [])
    add(f"object:{bucket}/notes/notes/20#reader", ["jam"])
