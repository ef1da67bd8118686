"""Objects move to a tier in MinIO and behave as before. tests/faults/test_tier_failures.py has the failures."""

from __future__ import annotations

import json
import random
import secrets
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from tests.support import snapshots
from tests.support.crashes.drive_node import DriveNode, drive_node
from tests.support.identities import document
from tests.support.metadata import assert_consistent, rows
from tests.support.minio_admin import add_user
from tests.support.packs import wait_until_packed
from tests.support.programs.faulty_proxy import Fault, faulty_proxy
from tests.support.programs.mc_admin import McAdmin
from tests.support.programs.minio_access import admin_session, rule, secret_of
from tests.support.programs.other_stores import OtherStore, minio
from tests.support.programs.webhook_receiver import webhook_receiver
from tests.support.remote_tiers import (
    BODIES,
    OPTIONS,
    Tier,
    delete_all,
    expire_restores,
    fill,
    is_remote,
    is_restored,
    read_all,
    rest,
    transition,
    wait_until_remote,
)
from tests.support.requests import replication
from tests.support.s3_node import App, S3Node, refusal
from tests.support.waiting import wait_until

__all__ = ["minio"]


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DriveNode]:
    """A node that does not encrypt at rest, which shows that the tier still gets only ciphertext."""
    options = OPTIONS | {"ENCRYPT_AT_REST": "false", "PROMETHEUS_AUTH_TYPE": "public", "OPERATOR_TENANT": "default"}
    with drive_node(tmp_path_factory.mktemp("tiers"), 3, options) as started:
        started.start()
        yield started


@pytest.fixture
def s3(node: DriveNode) -> Any:
    return node.app.s3()


@pytest.fixture
def bucket(s3: Any) -> Iterator[str]:
    s3.create_bucket(Bucket=(name := f"data-{secrets.token_hex(4)}"))
    yield name
    delete_all(s3, name)


def test_mc_moves_objects_to_a_tier_and_deleting_them_empties_it(
    node: DriveNode, minio: OtherStore, s3: Any, bucket: str, tmp_path: Path
) -> None:
    tier, mc = Tier(node, minio), McAdmin(node.app, tmp_path, "ilm")
    fill(s3, bucket)
    wait_until_packed(node.databases.regional_url)
    before = s3.list_objects_v2(Bucket=bucket)["Contents"]
    add_rule = ("rule", "add", f"s/{bucket}", "--transition-days", "0", "--transition-tier", tier.name)
    assert "mc ilm tier add" in mc.run(*add_rule)
    keys = ("--access-key", minio.access_key, "--secret-key", minio.secret_key)
    assert "Added" in mc.run(
        "tier", "add", "minio", "s", tier.name, "--endpoint", minio.url, "--bucket", tier.bucket, *keys
    )
    assert "rule added" in mc.run(*add_rule)
    wait_until(lambda: not snapshots.object_files(node.paths), "the local shards are gone")

    assert s3.list_objects_v2(Bucket=bucket)["Contents"] == [each | {"StorageClass": tier.name} for each in before]
    assert read_all(s3, bucket) == BODIES
    choices = random.Random(52)
    for key, body in [*BODIES.items()] * 5:
        start, end = sorted(choices.sample(range(len(body)), 2))
        assert (
            s3.get_object(Bucket=bucket, Key=key, Range=f"bytes={start}-{end}")["Body"].read() == body[start : end + 1]
        )
    assert not any(b"walrus" in tier.read(key) for key in tier.object_keys())
    listed = mc.run("tier", "ls", "s", "--json")
    assert tier.bucket in listed and minio.secret_key not in listed
    wait_until(lambda: '"numVersions":4' in mc.run("tier", "info", "s", "--json"), "the statistics count the objects")
    assert json.loads(mc.run("tier", "update", "s", tier.name, *keys, "--json"))["status"] == "success"
    assert json.loads(mc.run("tier", "check", "s", tier.name, "--json"))["status"] == "success"

    s3.put_object(Bucket=bucket, Key="new", Body=b"new")
    assert s3.head_object(Bucket=bucket, Key="new")["StorageClass"] == tier.name
    assert bucket in mc.run("tier", "rm", "s", tier.name)
    s3.delete_bucket_lifecycle(Bucket=bucket)
    assert "it holds" in mc.run("tier", "rm", "s", tier.name, "--force", "--dangerous")
    delete_all(s3, bucket)
    tier.wait_until_empty()
    assert json.loads(mc.run("tier", "rm", "s", tier.name, "--json"))["status"] == "success"
    assert refusal(s3.put_object, Bucket=bucket, Key="key", StorageClass=tier.name) == (400, "InvalidStorageClass")
    assert_consistent(node.databases.regional_url)


def test_shared_data_is_local_while_one_of_its_objects_is(
    node: DriveNode, minio: OtherStore, s3: Any, bucket: str
) -> None:
    tier, body = Tier(node, minio).create(), BODIES["large"]
    s3.put_object(Bucket=bucket, Key="cold", Body=body, StorageClass=tier.name)
    wait_until_remote(node)
    s3.copy_object(Bucket=bucket, Key="hot", CopySource=f"{bucket}/cold")
    tier.wait_until_empty()
    assert read_all(s3, bucket) == {"cold": body, "hot": body}
    s3.delete_object(Bucket=bucket, Key="hot")
    wait_until_remote(node)

    colder = Tier(node, minio).create()
    s3.copy_object(Bucket=bucket, Key="cold", CopySource=f"{bucket}/cold", StorageClass=colder.name)
    tier.wait_until_empty()
    wait_until_remote(node)
    assert len(colder.object_keys()) == 1 and read_all(s3, bucket) == {"cold": body}


@pytest.mark.long
def test_a_restore_keeps_a_local_copy_which_replaces_a_damaged_one(
    node: DriveNode, minio: OtherStore, s3: Any, bucket: str, tmp_path: Path
) -> None:
    tier = Tier(node, minio).create()
    fill(s3, bucket, StorageClass=tier.name, ServerSideEncryption="aws:kms")
    wait_until_remote(node)
    McAdmin(node.app, tmp_path, "ilm").run("restore", "--recursive", f"s/{bucket}")
    assert all(is_restored(s3, bucket, key) for key in BODIES)
    for key in tier.object_keys():
        tier.remote.put_object(Bucket=tier.bucket, Key=key, Body=tier.read(key)[::-1])
    assert read_all(s3, bucket) == BODIES
    expire_restores(node)
    wait_until_remote(node)
    assert read_all(s3, bucket) == BODIES


def test_a_tier_in_use_moves_only_with_its_data(node: DriveNode, minio: OtherStore, s3: Any, bucket: str) -> None:
    tier, other = Tier(node, minio).create(), Tier(node, minio)
    s3.put_object(Bucket=bucket, Key="first", Body=BODIES["large"], StorageClass=tier.name)
    wait_until_remote(node)
    assert "pause it" in tier.request("PATCH", bucket=other.bucket).text
    assert tier.request("PATCH", paused=True).status_code == 200
    s3.put_object(Bucket=bucket, Key="second", Body=BODIES["parts"], StorageClass=tier.name)
    waiting = "SELECT FROM task WHERE last_error LIKE '%%is paused%%'"
    wait_until(lambda: rows(node.databases.regional_url, waiting), "the upload waits")
    assert "Copy all its objects" in tier.request("PATCH", bucket=other.bucket).text
    assert "SignatureDoesNotMatch" in tier.request("PATCH", secret_key="wrong").text
    [key] = tier.object_keys()
    other.remote.put_object(Bucket=other.bucket, Key=key, Body=tier.read(key))
    assert tier.request("PATCH", bucket=other.bucket, paused=False).status_code == 200
    wait_until_remote(node)
    tier.remote.delete_object(Bucket=tier.bucket, Key=key)
    assert read_all(s3, bucket) == {"first": BODIES["large"], "second": BODIES["parts"]}


@pytest.mark.long
def test_a_tier_that_fails_some_requests_serves_clients_checks_and_backups(
    node: DriveNode, minio: OtherStore, s3: Any, bucket: str, tmp_path: Path
) -> None:
    with faulty_proxy(minio.url) as proxy:
        tier = Tier(node, minio)
        proxy.fail_randomly(0.1, seed=3)
        assert rest(node, "POST", "tiers/", **tier.settings | {"url": proxy.url}).status_code == 201
        fill(s3, bucket, StorageClass=tier.name)
        wait_until_remote(node)
        assert all(node.app.raw("GET", f"/{bucket}/{key}").body == body for key, body in [*BODIES.items()] * 5)
        for command in (("verify", "--read", bucket), ("backup_create", str(tmp_path / "backups"))):
            proxy.fail(Fault.RESET, times=12)  # This opens the breaker.
            node.command(*command)
        proxy.recover()
        # A periodic check may have come while the breaker was open.
        wait_until(
            lambda: tier.request("GET").json()["problem"] == "", "the tier counts as available", pause_seconds=0.2
        )
        delete_all(s3, bucket)
        wait_until(lambda: tier.request("DELETE").status_code == 204, "the tier is empty and can be deleted")


def test_unsuitable_tiers_are_refused_with_the_cause(node: DriveNode, minio: OtherStore) -> None:
    tier = Tier(node, minio)
    tier.remote.create_bucket(Bucket=(locked := f"{tier.bucket}-locked"), ObjectLockEnabledForBucket=True)
    lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}}
    tier.remote.put_object_lock_configuration(Bucket=locked, ObjectLockConfiguration=lock)
    for change, cause in (
        ({"name": "cold"}, "capital letters"),
        ({"name": "STANDARD"}, "always local"),
        ({"bucket": "absent"}, "NoSuchBucket"),
        ({"bucket": f"{tier.bucket}/folder"}, "belongs in the prefix"),
        ({"bucket": locked}, "deleted data would stay"),
        ({"url": f"{minio.url}/{locked}"}, "remove its path"),
        ({"url": minio.url.replace("http", "https")}, "try http://"),
        ({"prefix": "../other"}, "must be a folder"),
        ({"remote_class": "GLACIER"}, "without a restore"),
        ({"access_key": "unknown"}, "InvalidAccessKeyId"),
    ):
        reply = rest(node, "POST", "tiers/", **tier.settings | change)
        assert reply.status_code == 400 and cause in reply.text, reply.text
    assert tier.create().object_keys() == []
    assert rest(node, "POST", "tiers/", **tier.settings).status_code == 409


def key_that_keeps_versions(minio: OtherStore) -> dict[str, str]:
    """Return a key that may neither delete versions nor ask whether a bucket has them."""
    with admin_session(App(minio.url, minio.region, minio.access_key, minio.secret_key)) as session:
        rights = "ListBucket GetObject PutObject DeleteObject"
        session.policy("tier", rule("Allow", rights), rule("Deny", "DeleteObjectVersion"))
        session.user("tier", "tier")
    return {"access_key": "tier", "secret_key": secret_of("tier")}


def test_versioning_is_detected_with_a_key_that_may_not_ask_for_it(node: DriveNode, minio: OtherStore) -> None:
    tier, key = Tier(node, minio), key_that_keeps_versions(minio)

    def set_versioning(status: str) -> None:
        tier.remote.put_bucket_versioning(Bucket=tier.bucket, VersioningConfiguration={"Status": status})

    set_versioning("Enabled")
    reply = rest(node, "POST", "tiers/", **tier.settings | key)
    assert reply.status_code == 400 and "versioning enabled" in reply.text
    set_versioning("Suspended")
    assert rest(node, "POST", "tiers/", **tier.settings | key).status_code == 201
    set_versioning("Enabled")
    assert "list and delete versions" in tier.request("PATCH", **key).json()["problem"]
    assert tier.request("DELETE").status_code == 204


def troubles(node: DriveNode, word: str) -> list[str]:
    status = json.loads(node.command("cluster_status", "--format", "json", check=False).stdout)
    return [each for each in status["troubles"] if word in each]


@pytest.mark.long
def test_a_bucket_that_becomes_versioned_is_reported_and_still_read(
    node: DriveNode, minio: OtherStore, s3: Any, bucket: str
) -> None:
    tier = Tier(node, minio).create()
    s3.put_object(Bucket=bucket, Key="key", Body=BODIES["large"], StorageClass=tier.name)
    wait_until_remote(node)
    assert tier.request("PATCH", **key_that_keeps_versions(minio)).ok
    tier.remote.put_bucket_versioning(Bucket=tier.bucket, VersioningConfiguration={"Status": "Enabled"})
    assert tier.request("PATCH", paused=False).ok
    wait_until(lambda: tier.request("GET").json()["problem"], "the check notices it", pause_seconds=0.2)
    assert troubles(node, f"{tier.name} has versioning enabled")
    assert read_all(s3, bucket) == {"key": BODIES["large"]}
    tier.remote.put_bucket_versioning(Bucket=tier.bucket, VersioningConfiguration={"Status": "Suspended"})
    assert tier.request("PATCH", paused=False).ok
    wait_until(lambda: not tier.request("GET").json()["problem"], "the check notices that too", pause_seconds=0.2)


@pytest.mark.long
def test_verify_tells_unreachable_from_lost_and_the_status_shows_the_lost(
    node: DriveNode, minio: OtherStore, s3: Any, bucket: str
) -> None:
    def verify() -> dict[str, str]:
        done = node.command("verify", "--read", bucket, "--format", "json", check=False)
        report = json.loads(done.stdout)
        assert done.returncode == 1 and report["totals"]["lost"] + report["totals"]["unreachable"] == len(BODIES)
        return {each["key"]: each["state"] for each in report["findings"]}

    with faulty_proxy(minio.url) as proxy:
        tier = Tier(node, minio)
        assert rest(node, "POST", "tiers/", **tier.settings | {"url": proxy.url}).status_code == 201
        fill(s3, bucket, StorageClass=tier.name)
        wait_until_remote(node)
        proxy.fail(Fault.ACCESS_DENIED)
        assert verify() == dict.fromkeys(BODIES, "unreachable")
        assert not troubles(node, "Lost objects")
        proxy.recover()
        for key in tier.object_keys():
            tier.remote.put_object(Bucket=tier.bucket, Key=key, Body=tier.read(key)[::-1])
        assert verify() == dict.fromkeys(BODIES, "lost")
        s3.delete_object(Bucket=bucket, Key="large")
        assert troubles(node, f"Lost objects: 3, in these buckets: {bucket}.")
        delete_all(s3, bucket)
        assert not troubles(node, "Lost objects")
        wait_until(lambda: tier.request("DELETE").status_code == 204, "the tier is empty and can be deleted")


@pytest.mark.long
def test_the_status_shows_a_packed_object_that_does_not_match_its_checksum(
    node: DriveNode, s3: Any, bucket: str
) -> None:
    url = node.databases.regional_url
    toggle = "UPDATE object_version SET pack_checksum = pack_checksum # 1 WHERE key = 'changed' RETURNING 1"
    for key in ("changed", "intact"):
        s3.put_object(Bucket=bucket, Key=key, Body=BODIES["small"])
    wait_until_packed(url)
    rows(url, toggle)
    report = json.loads(node.command("verify", "--read", bucket, "--format", "json", check=False).stdout)
    assert [(each["key"], each["state"]) for each in report["findings"]] == [("changed", "lost")]
    assert troubles(node, "Lost objects: 1,")
    rows(url, toggle)
    assert not troubles(node, "Lost objects")


def test_list_tier_reads_tiers_and_set_tier_changes_them(node: DriveNode, minio: OtherStore, tmp_path: Path) -> None:
    tier, keys = Tier(node, minio), ("--access-key", minio.access_key, "--secret-key", minio.secret_key)
    reader, writer = (
        McAdmin(add_user(node.app, {"Effect": "Allow", "Action": [action]}), tmp_path, "ilm")
        for action in ("admin:ListTier", "admin:SetTier")
    )
    for refused, permitted, command in (
        (reader, writer, ("add", "minio", "s", tier.name, "--endpoint", minio.url, "--bucket", tier.bucket, *keys)),
        (reader, writer, ("update", "s", tier.name, *keys)),
        (writer, reader, ("ls", "s")),
        (writer, reader, ("info", "s")),
        (writer, reader, ("check", "s", tier.name)),
        (reader, writer, ("rm", "s", tier.name)),
    ):
        assert "Access Denied" in refused.run("tier", *command, "--json"), command
        assert json.loads(permitted.run("tier", *command, "--json"))["status"] == "success", command


def test_only_permitted_users_of_the_operator_manage_tiers(node: DriveNode, s3_node: S3Node) -> None:
    reader = add_user(node.app, {"Effect": "Allow", "Action": ["admin:ListTier"]})
    denied = add_user(
        node.app, {"Effect": "Allow", "Action": ["admin:*"]}, {"Effect": "Deny", "Action": ["admin:ListTier"]}
    )
    callers = (node.app, reader, denied, s3_node.other, s3_node.main)  # s3_node has two tenants, and no operator.
    assert [each.raw("GET", "/minio/admin/v3/tier").status for each in callers] == [200, 200, 403, 403, 403]
    assert [each.raw("DELETE", "/minio/admin/v3/tier/COLD").status for each in callers] == [404, 403, 404, 403, 403]


@pytest.mark.long
def test_compaction_deletes_small_objects_from_a_tier(node: DriveNode, minio: OtherStore, s3: Any, bucket: str) -> None:
    tier, bodies = Tier(node, minio).create(), {str(number): secrets.token_bytes(20_000) for number in range(20)}
    for key, body in bodies.items():
        s3.put_object(Bucket=bucket, Key=key, Body=body, StorageClass=tier.name)
    wait_until_remote(node)
    for key in bodies.keys() - {"3", "4"}:
        s3.delete_object(Bucket=bucket, Key=key)
    wait_until(lambda: tier.request("GET").json()["usage"]["bytes"] == 40_000 and is_remote(node), "the packs shrink")
    assert read_all(s3, bucket) == {key: bodies[key] for key in "34"}


def test_the_replica_of_a_tiered_object_is_local(node: DriveNode, minio: OtherStore, s3: Any, bucket: str) -> None:
    s3.create_bucket(Bucket="replicas")
    for name in (bucket, "replicas"):
        s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
    fill(s3, bucket, StorageClass=Tier(node, minio).create().name)
    wait_until_remote(node)
    replication.replicate(s3, bucket, replication.rule("replicas", ExistingObjectReplication={"Status": "Enabled"}))
    replication.wait_for(s3, bucket, "COMPLETED", *BODIES)
    assert {each["StorageClass"] for each in s3.list_objects_v2(Bucket="replicas")["Contents"]} == {"STANDARD"}
    assert read_all(s3, "replicas") == BODIES
    delete_all(s3, "replicas")


def test_a_tiered_object_is_replicated_to_a_store_without_that_tier(
    node: DriveNode, minio: OtherStore, s3: Any, bucket: str
) -> None:
    remote, keys = minio.s3(), {"access_key": minio.access_key, "secret_key": minio.secret_key}
    remote.create_bucket(Bucket=bucket)
    assert rest(node, "POST", "remotes/", tenant="default", name="offsite", url=minio.url, **keys).ok
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    replication.replicate(s3, bucket, replication.with_markers(f"arn:minio:replication::offsite:{bucket}"))
    fill(s3, bucket, StorageClass=Tier(node, minio).create().name)
    replication.wait_for(s3, bucket, "COMPLETED", *BODIES)
    assert read_all(remote, bucket) == BODIES


def test_compressed_objects_stay_compressed_on_a_tier(node: DriveNode, minio: OtherStore, s3: Any, bucket: str) -> None:
    tier = Tier(node, minio).create()
    assert rest(node, "PATCH", f"buckets/{bucket}/", compression="on").status_code == 200
    bodies = {key: BODIES[key] for key in ("small", "large")}
    for key, body in bodies.items():
        s3.put_object(Bucket=bucket, Key=key, Body=body, StorageClass=tier.name)
    wait_until_remote(node)
    assert sum(len(tier.read(key)) for key in tier.object_keys()) < len(bodies["small"])
    assert read_all(s3, bucket) == bodies
    assert (
        s3.get_object(Bucket=bucket, Key="large", Range="bytes=1500000-")["Body"].read() == bodies["large"][1_500_000:]
    )


@pytest.mark.long
def test_events_and_listings_report_a_move_only_when_it_has_happened(
    node: DriveNode, minio: OtherStore, s3: Any, bucket: str
) -> None:
    with webhook_receiver() as receiver, faulty_proxy(minio.url) as proxy:
        tier = Tier(node, replace(minio, url=proxy.url)).create()
        assert rest(node, "POST", "webhooks/", tenant="default", name=bucket, url=receiver.url).ok
        events = ["s3:LifecycleTransition", "s3:ObjectRestore:*", "s3:ObjectTagging:Put"]
        topics = [{"TopicArn": f"arn:aws:sns:us-east-1:default:{bucket}", "Events": events}]
        s3.put_bucket_notification_configuration(
            Bucket=bucket, NotificationConfiguration={"TopicConfigurations": topics}
        )

        def told(event: str) -> list[str]:
            return sorted(key for name, key in receiver.told(bucket) if name == event)

        def flush() -> None:
            """Wait until all earlier events have arrived."""
            count = len(told("ObjectTagging:Put"))
            s3.put_object_tagging(Bucket=bucket, Key="small", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
            wait_until(lambda: len(told("ObjectTagging:Put")) > count, "a later event has arrived")

        def in_progress() -> set[bool]:
            asked = {"Bucket": bucket, "OptionalObjectAttributes": ["RestoreStatus"]}
            entries = [*s3.list_objects_v2(**asked)["Contents"], *s3.list_object_versions(**asked)["Versions"]]
            return {each["RestoreStatus"]["IsRestoreInProgress"] for each in entries if each["Key"] in BODIES}

        tier.request("PATCH", paused=True)
        fill(s3, bucket)
        transition(s3, bucket, tier.name)
        s3.put_object(Bucket=bucket, Key="later", Body=BODIES["large"])
        s3.put_object(Bucket=bucket, Key="tiny", Body=b"stays in the database")
        classes = s3.get_paginator("list_objects_v2").paginate(Bucket=bucket)
        wait_until(lambda: set(classes.search("Contents[].StorageClass")) == {tier.name}, "the rule has been applied")
        wait_until(lambda: told("LifecycleTransition"), "the object that never moves is reported")
        flush()
        assert told("LifecycleTransition") == ["tiny"]
        tier.request("PATCH", paused=False)
        moved = sorted([*BODIES, "later", "tiny"])
        wait_until(lambda: told("LifecycleTransition") == moved, "each move is reported")
        assert is_remote(node)

        proxy.fail(Fault.RESET)
        requests = [{"Bucket": bucket, "Key": key, "RestoreRequest": {"Days": 1}} for key in BODIES]
        assert {s3.restore_object(**each)["ResponseMetadata"]["HTTPStatusCode"] for each in requests} == {202}
        assert {refusal(s3.restore_object, **each) for each in requests} == {(409, "RestoreAlreadyInProgress")}
        flush()
        assert (told("ObjectRestore:Post"), told("ObjectRestore:Completed")) == (sorted(BODIES), [])
        assert in_progress() == {True}
        proxy.recover()
        wait_until(lambda: told("ObjectRestore:Completed") == sorted(BODIES), "each restore is reported")
        assert in_progress() == {False}
        assert told("LifecycleTransition") == moved
        assert not rows(node.databases.regional_url, "SELECT FROM task WHERE kind = 'ReportMove' AND key LIKE '%%/15'")
        s3.delete_bucket_lifecycle(Bucket=bucket)
        delete_all(s3, bucket)
        tier.wait_until_empty()


@pytest.mark.long
def test_a_deleted_tier_has_no_gauge(node: DriveNode, minio: OtherStore) -> None:
    tier = Tier(node, minio).create()

    def is_measured() -> bool:
        return f'anvil_tier_up{{tier="{tier.name}"}}'.encode() in node.life.get("/metrics")[1]

    wait_until(is_measured, "the tier has been checked", pause_seconds=1)
    assert tier.request("DELETE").ok
    wait_until(lambda: not is_measured(), "the gauge is gone", pause_seconds=1)


def test_a_tier_is_refused_where_rules_would_multiply_or_expire_its_data(
    node: DriveNode, minio: OtherStore, tmp_path: Path
) -> None:
    own = Tier(node, OtherStore(node.app.url, node.app.access_key, node.app.secret_key))
    assert "leads to this cluster" in rest(node, "POST", "tiers/", **own.settings).text
    tier = Tier(node, minio)
    rules = [{"ID": "tidy", "Status": "Enabled", "Filter": {"Prefix": "a b/"}, "Expiration": {"Days": 30}}]
    tier.remote.put_bucket_lifecycle_configuration(Bucket=tier.bucket, LifecycleConfiguration={"Rules": rules})
    assert "its lifecycle rule 'tidy' would expire" in rest(node, "POST", "tiers/", **tier.settings).text
    assert rest(node, "POST", "tiers/", **tier.settings | {"prefix": "elsewhere"}).ok
    (file := tmp_path / "keys.csv").write_text("Access key ID,Secret access key\r\nKEY,SECRET\r\n")
    done = node.command("admin", "tiers", "update", tier.name, "--secret-key-file", str(file), check=False)
    assert f"The file {file} has spaces or several lines. It must contain only the secret key." in done.stderr


def key_that_cannot_read_rules(tier: Tier, folder: Path) -> dict[str, str]:
    store, actions = tier.store, ["s3:ListBucket", "s3:GetObject", "s3:PutObject", "s3:DeleteObject"]
    admin = McAdmin(App(store.url, store.region, store.access_key, store.secret_key), folder)
    (folder / "policy").write_text(
        document({"Effect": "Allow", "Action": actions, "Resource": f"arn:aws:s3:::{tier.bucket}*"})
    )
    admin.run("user", "add", "s", tier.bucket, "tier-secret")
    admin.run("policy", "create", "s", tier.bucket, str(folder / "policy"))
    admin.run("policy", "attach", "s", tier.bucket, "--user", tier.bucket)
    return {"access_key": tier.bucket, "secret_key": "tier-secret"}


def expire_everything(tier: Tier) -> None:
    rules = [{"ID": "tidy", "Status": "Enabled", "Filter": {"Prefix": ""}, "Expiration": {"Days": 30}}]
    tier.remote.put_bucket_lifecycle_configuration(Bucket=tier.bucket, LifecycleConfiguration={"Rules": rules})


def test_a_rule_that_the_key_cannot_read_never_gets_the_only_copy(
    node: DriveNode, minio: OtherStore, s3: Any, bucket: str, tmp_path: Path
) -> None:
    tier = Tier(node, minio)
    settings = tier.settings | key_that_cannot_read_rules(tier, tmp_path)
    expire_everything(tier)
    assert "would expire" in rest(node, "POST", "tiers/", **settings).text
    tier.remote.delete_bucket_lifecycle(Bucket=tier.bucket)
    assert rest(node, "POST", "tiers/", **settings).ok

    expire_everything(tier)
    s3.put_object(Bucket=bucket, Key="only-copy", Body=BODIES["large"], StorageClass=tier.name)
    refused = "SELECT FROM task WHERE kind = 'PlaceBlob' AND last_error LIKE '%%would expire%%'"
    wait_until(lambda: is_remote(node, "only-copy") or rows(node.databases.regional_url, refused), "the move is tried")
    assert not is_remote(node, "only-copy")
    tier.remote.delete_bucket_lifecycle(Bucket=tier.bucket)
    node.command("admin", "tiers", "resume", tier.name)
    wait_until(lambda: is_remote(node, "only-copy"), "the object is on the tier")


@pytest.mark.long
@pytest.mark.parametrize("may_read_rules", [True, False])
def test_a_rule_that_is_added_later_is_reported(
    node: DriveNode, minio: OtherStore, bucket: str, tmp_path: Path, may_read_rules: bool
) -> None:
    tier, s3 = Tier(node, minio), node.app.s3()
    key = {} if may_read_rules else key_that_cannot_read_rules(tier, tmp_path)
    assert rest(node, "POST", "tiers/", **tier.settings | key).ok
    s3.put_object(Bucket=bucket, Key="at-risk", Body=BODIES["large"], StorageClass=tier.name)
    wait_until(lambda: is_remote(node, "at-risk"), "the object is on the tier")
    expire_everything(tier)
    wait_until(lambda: "would expire" in (tier.request("GET").json()["problem"] or ""), "it is found", pause_seconds=1)
    status = node.command("cluster_status", check=False)
    assert status.returncode and f"anvil admin tiers resume {tier.name}" in status.stdout + status.stderr
    assert s3.get_object(Bucket=bucket, Key="at-risk")["Body"].read() == BODIES["large"]
    tier.remote.delete_bucket_lifecycle(Bucket=tier.bucket)
    node.command("admin", "tiers", "resume", tier.name)
