"""Nodes whose two databases are of different ages, or do not belong together."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg
import pytest

from tests.integration.node.conftest import Node, StartNode
from tests.support.first_app import app_of
from tests.support.postgres import Cluster, Databases, dump_database, restore_database
from tests.support.s3_node import refusal
from tests.support.waiting import wait_until

SECRETS = {"JWT_SECRET": os.urandom(24).hex(), "ANVIL_SECRET_ENCRYPTION_KEY": os.urandom(32).hex(), "WORKERS": "1"}
LARGE = os.urandom(2 << 20)


@dataclass
class Site:
    """Starts nodes on the test's databases."""

    start_node: StartNode
    databases: Databases

    def launch(self, name: str, **options: str) -> Node:
        urls = {"GLOBAL_DATABASE_URL": self.databases.global_url, "REGIONAL_DATABASE_URL": self.databases.regional_url}
        return self.start_node(name, {**SECRETS, **urls, "REGION": "us-east-1", **options})

    def start(self, name: str, **options: str) -> Node:
        node = self.launch(name, **options)
        node.wait_ready()
        return node

    def refusal(self, name: str, **options: str) -> str:
        node = self.launch(name, **options)
        assert node.process.wait(200) == 1
        return node.log_text()


@pytest.fixture
def site(start_node: StartNode, databases: Databases) -> Site:
    return Site(start_node, databases)


@pytest.fixture
def other(postgres_cluster: Cluster) -> Iterator[Databases]:
    with postgres_cluster.databases() as databases:
        yield databases


def add_tenant(node: Node, name: str) -> dict[str, str]:
    node.command("tenants_create", "--name", name)
    app = ("--tenant-name", name, "--app-name", "all")
    issued: dict[str, str] = json.loads(node.command("apps_create", *app, "--format", "json").stdout)
    node.command("policies_grant", *app, "--action", "*", "--resource", "*")
    return issued


def keys(s3: Any, bucket: str) -> list[str]:
    return [each["Key"] for each in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]


def unclaimed(node: Node) -> list[tuple[str, str]]:
    rows = json.loads(node.command("buckets_list_unclaimed", "--format", "json").stdout)
    return [(row["name"], row["tenant"]) for row in rows]


def check_that_verify_fails_until_deletion(node: Node, s3: Any, version_id: str) -> None:
    verified = node.command("verify", check=False)
    assert (verified.returncode, "Objects such as 'payroll/sealed' cannot be read" in verified.stderr) == (1, True)
    s3.delete_object(Bucket="payroll", Key="sealed", VersionId=version_id)
    node.command("verify")


@pytest.mark.long
def test_an_older_global_database_gives_nothing_to_a_newcomer(site: Site, tmp_path: Path) -> None:
    first, added, newer = (str(tmp_path / name) for name in ("a", "added", "newer"))
    node = site.start("a")
    acme = add_tenant(node, "acme")
    app_of(node, acme).s3().create_bucket(Bucket="reused")
    copy = dump_database(site.databases.global_url)
    node.stop()

    node = site.start("a", STORAGE_PATH=f"{first},{added}")
    s3 = app_of(node, acme).s3()
    s3.delete_bucket(Bucket="reused")
    s3.create_bucket(Bucket="reused")
    s3.create_bucket(Bucket="payroll", ObjectLockEnabledForBucket=True)
    s3.put_object(Bucket="reused", Key="second-life", Body=b"x")
    locked = s3.put_object(Bucket="payroll", Key="k", Body=LARGE, ACL="public-read", ObjectLockLegalHoldStatus="ON")
    sealed = s3.put_object(Bucket="payroll", Key="sealed", Body=b"x", ServerSideEncryption="aws:kms")
    node.command("verify")
    app_of(node, add_tenant(node, "later")).client("s3vectors").create_vector_bucket(vectorBucketName="embeddings")
    numbers = {
        row["store_id"]: row["number"] for row in json.loads(node.command("stores_list", "--format", "json").stdout)
    }
    node.stop()

    restore_database(site.databases.global_url, copy)
    node = site.start("a", STORAGE_PATH=f"{first},{newer},{added}")
    stores = json.loads(node.command("stores_list", "--format", "json").stdout)
    assert {row["store_id"]: row["number"] for row in stores}.items() > numbers.items()
    newcomer = app_of(node, add_tenant(node, "later"))
    for name in ("new-1", "new-2"):
        newcomer.s3().create_bucket(Bucket=name)
        assert keys(newcomer.s3(), name) == []
    assert newcomer.client("s3vectors").list_vector_buckets()["vectorBuckets"] == []
    s3 = app_of(node, acme).s3()
    s3.put_object(Bucket="reused", Key="first-life", Body=b"x")

    assert unclaimed(node) == [("reused", "acme"), ("payroll", "acme"), ("embeddings", "")]
    status = node.command("cluster_status", check=False)
    assert (status.returncode, "reused, payroll, embeddings" in status.stdout + status.stderr) == (1, True)
    assert json.loads(node.command("verify", "--format", "json", check=False).stdout)["totals"]["objects"] == 4
    node.command("backup_create", str(tmp_path / "backups"))
    exported = node.command("export", str(tmp_path / "backups"), str(tmp_path / "exported"), check=False)
    assert exported.returncode == 1
    assert all(f"{name}: the global database lacks" in exported.stderr for name in ("payroll", "embeddings"))
    for arguments, advice in (
        (("reused",), "--into"),
        (("payroll", "--tenant-name", "later"), "belongs to the tenant 'acme'"),
        (("embeddings",), "--tenant-name"),
    ):
        assert advice in node.command("buckets_reclaim", "--bucket", *arguments, check=False).stderr
    for arguments in (("reused", "--into", "again"), ("payroll",), ("embeddings", "--tenant-name", "later")):
        node.command("buckets_reclaim", "--bucket", *arguments)
    assert unclaimed(node) == []
    assert (keys(s3, "reused"), keys(s3, "again")) == (["first-life"], ["second-life"])
    assert s3.get_object(Bucket="payroll", Key="k")["Body"].read() == LARGE
    assert node.get("/payroll/k")[0] == 403
    assert refusal(s3.delete_object, Bucket="payroll", Key="k", VersionId=locked["VersionId"])[0] == 403
    assert len(newcomer.client("s3vectors").list_vector_buckets()["vectorBuckets"]) == 1
    check_that_verify_fails_until_deletion(node, s3, sealed["VersionId"])


def test_a_node_refuses_the_database_of_another_region_or_deployment(site: Site, other: Databases) -> None:
    node = site.start("a")
    app_of(node, add_tenant(node, "acme")).s3().create_bucket(Bucket="photos")
    expected = "belongs to the region 'us-east-1', but REGION is 'europe'"
    assert expected in site.refusal("b", REGION="europe")
    assert "belongs to another deployment" in site.refusal("b", GLOBAL_DATABASE_URL=other.global_url)
    with psycopg.connect(site.databases.regional_url) as regional:  # No node has labelled the database yet.
        regional.execute("DELETE FROM region_label; DELETE FROM store_number")
    assert expected in site.refusal("b", REGION="europe")

    second = site.launch("b", REGIONAL_DATABASE_URL=other.regional_url)
    wait_until(lambda: "Waiting to see whether its nodes still run" in second.log_text(), "the node waits", 200)
    with psycopg.connect(site.databases.global_url) as control:  # The first node does this within a minute.
        control.execute("UPDATE control_store SET last_seen_at = now()")
    assert second.process.wait(200) == 1
    assert "use another regional database" in second.log_text()
    assert len(json.loads(node.command("nodes_list", "--format", "json").stdout)) == 1


@pytest.mark.long
def test_an_older_regional_database_serves_later_buckets_as_empty(site: Site) -> None:
    node = site.start("a")
    acme = add_tenant(node, "acme")
    app_of(node, acme).s3().create_bucket(Bucket="earlier")
    with psycopg.connect(site.databases.regional_url, autocommit=True) as regional:
        app_of(node, acme).s3().create_bucket(Bucket="later")
        node.stop()
        regional.execute("DELETE FROM bucket_state WHERE name = 'later'")
    s3 = app_of(site.start("a"), acme).s3()
    s3.put_object(Bucket="later", Key="k", Body=b"x")
    assert keys(s3, "later") == ["k"]


@pytest.mark.long
def test_the_restore_of_a_region_names_what_an_older_global_database_lacks(
    site: Site, other: Databases, tmp_path: Path
) -> None:
    place, node = str(tmp_path / "backups"), site.start("a")
    acme = add_tenant(node, "acme")
    with psycopg.connect(site.databases.global_url) as control:  # The node will have been gone for long.
        control.execute("UPDATE control_store SET last_seen_at = now() - interval '1 hour'")
    (s3 := app_of(node, acme).s3()).create_bucket(Bucket="earlier")
    copy = dump_database(site.databases.global_url)
    s3.create_bucket(Bucket="payroll")
    s3.put_bucket_tagging(Bucket="payroll", Tagging={"TagSet": [{"Key": "team", "Value": "hr"}]})
    s3.put_object(Bucket="payroll", Key="k", Body=LARGE)
    node.command("keys_create", "--tenant-name", "acme", "--name", "later-key")
    node.command("backup_create", place)
    node.stop()

    restore_database(site.databases.global_url, copy)
    node = site.start("b", REGIONAL_DATABASE_URL=other.regional_url)
    assert "such as 'earlier'" in node.command("cluster_status", check=False).stdout
    done = node.command("backup_restore", place, "--region-only", check=False)
    assert "such as 'earlier'" not in node.command("cluster_status", check=False).stdout
    assert done.returncode == 1
    assert "The bucket 'payroll' is not served" in done.stderr
    assert "lacks the encryption key 'later-key'" in done.stderr
    s3 = app_of(node, acme).s3()
    s3.create_bucket(Bucket="newer")
    assert keys(s3, "newer") == []
    node.command("backup_restore", place, "--bucket", "payroll")
    assert s3.get_object(Bucket="payroll", Key="k")["Body"].read() == LARGE
    assert s3.get_bucket_tagging(Bucket="payroll")["TagSet"] == [{"Key": "team", "Value": "hr"}]
    assert unclaimed(node) == []
