"""A region is given up while it is cut off, and returns with its data but without the access that has ended."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg
import pytest
from botocore.exceptions import BotoCoreError, ClientError
from psycopg import sql
from psycopg.conninfo import conninfo_to_dict

from tests.integration.node.conftest import Node, StartNode
from tests.integration.node.test_cut_off_region import await_copy
from tests.integration.node.test_database_identity import LARGE, SECRETS, add_tenant, keys, unclaimed
from tests.support.first_app import app_of
from tests.support.identities import allow, document
from tests.support.manual.blocks import shell_block
from tests.support.postgres import Cluster, Databases
from tests.support.waiting import wait_until

OF_EUROPE = "WHERE region_id = (SELECT id FROM control_region WHERE name = 'europe')"
TAGS = [{"Key": "team", "Value": "finance"}]
LAST_SEEN = b'anvil_region_last_seen_timestamp_seconds{region="europe"}'


@dataclass
class Link:
    """The way from europe to the global database, which is a database role of its own."""

    global_url: str
    role: str

    @property
    def url(self) -> str:
        return self.global_url.replace(f"//{conninfo_to_dict(self.global_url)['user']}@", f"//{self.role}@")

    def execute(self, *statements: str) -> None:
        with psycopg.connect(self.global_url, autocommit=True) as connection:
            for statement in statements:
                connection.execute(sql.SQL(statement).format(role=sql.Identifier(self.role), name=self.role))

    def cut(self) -> None:
        """Cut the link, as of five minutes ago."""
        self.execute(
            "ALTER ROLE {role} NOLOGIN",
            "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE usename = {name}",
            f"UPDATE control_store SET last_seen_at = now() - interval '5 minutes' {OF_EUROPE}",
            f"UPDATE control_node SET started_at = now() - interval '6 minutes' {OF_EUROPE}",
        )

    def restore(self) -> None:
        self.execute("ALTER ROLE {role} LOGIN")


@pytest.fixture
def link(databases: Databases) -> Link:
    made = Link(databases.global_url, f"europe_{os.urandom(4).hex()}")
    made.execute("CREATE ROLE {role} SUPERUSER LOGIN")
    return made


@pytest.fixture
def europe_url(postgres_cluster: Cluster) -> Iterator[str]:
    with postgres_cluster.databases() as databases:
        yield databases.regional_url


def vectors_of(node: Node, key: dict[str, str]) -> Any:
    return app_of(node, {"client_id": key["AccessKeyId"], "client_secret": key["SecretAccessKey"]}).client("s3vectors")


@dataclass
class Sites:
    home: Node
    europe: Node
    options: dict[str, str]
    """The options of europe."""
    link: Link


@pytest.fixture
def sites(europe_url: str, databases: Databases, link: Link, start_node: StartNode) -> Sites:
    urls = {"GLOBAL_DATABASE_URL": databases.global_url, "REGIONAL_DATABASE_URL": databases.regional_url}
    home = start_node("home", {**SECRETS, **urls, "REGION": "us-east-1"})
    home.wait_ready()
    options = {**SECRETS, "GLOBAL_DATABASE_URL": link.url, "REGIONAL_DATABASE_URL": europe_url, "REGION": "europe"}
    europe = start_node("europe", options)
    europe.wait_ready()
    wait_until(lambda: b'seconds{region="us-east-1"}' in europe.get("/metrics")[1], "europe sees the other region")
    return Sites(home, europe, options, link)


def stores_of(node: Node) -> list[tuple[int, str, str]]:
    rows = json.loads(node.command("stores_list", "--region", "europe", "--format", "json").stdout)
    return [(row["number"], row["store_id"], row["path"]) for row in rows]


@pytest.mark.long
def test_a_region_is_given_up_and_returns(sites: Sites, start_node: StartNode, tmp_path: Path) -> None:
    home, europe, options, link = sites.home, sites.europe, sites.options, sites.link
    stores = stores_of(home)
    acme, globex = add_tenant(home, "acme"), add_tenant(home, "globex")
    s3, iam = app_of(europe, acme).s3(), app_of(home, acme).client("iam")
    s3.create_bucket(Bucket="payroll", ObjectLockEnabledForBucket=True)
    s3.put_object(Bucket="payroll", Key="k", Body=LARGE)
    s3.create_bucket(Bucket="saved")
    s3.put_bucket_tagging(Bucket="saved", Tagging={"TagSet": TAGS})
    europe.command("backup_create", str(tmp_path / "backups"))
    iam.create_user(UserName="alex")
    vectors = app_of(europe, acme).client("s3vectors")
    vectors.create_vector_bucket(vectorBucketName="media")
    shared = document(allow("s3vectors:GetVectorBucket", Principal={"AWS": "arn:aws:iam::acme:user/alex"}))
    vectors.put_vector_bucket_policy(vectorBucketName="media", policy=shared)
    wait_until(lambda: LAST_SEEN in home.get("/metrics")[1], "the other region has a metric")
    lose, confirm = (
        ["regions_delete", *line.split()[4:]] for line in shell_block("deploy/regions.md", "--lost").splitlines()
    )
    assert "is not lost" in home.command(*confirm, check=False).stderr

    link.cut()
    status = home.command("cluster_status", check=False)
    assert (status.returncode, "The region europe has been silent" in status.stdout) == (1, True)
    listed = home.command(*lose, "--format", "json", check=False)
    assert listed.returncode == 1
    assert json.loads(listed.stdout) == [
        {"bucket": "payroll", "tenant": "acme", "object_lock": True},
        {"bucket": "saved", "tenant": "acme", "object_lock": False},
    ]
    home.command(*confirm)
    assert "europe" not in home.command("cluster_status").stdout
    wait_until(lambda: LAST_SEEN not in home.get("/metrics")[1], "the metric has ended")
    app_of(home, globex).s3().create_bucket(Bucket="payroll")
    iam.delete_user(UserName="alex")
    iam.create_user(UserName="alex")
    successor = iam.create_access_key(UserName="alex")["AccessKey"]

    link.restore()
    assert europe.process.wait(200) == 0
    assert "The region 'europe' was deleted" in europe.log_text()
    refused = start_node("europe", options)
    assert refused.process.wait(200) == 1
    assert "anvil admin regions reinstate --name europe" in refused.log_text()

    home.command("regions_reinstate", "--name", "europe")
    assert stores_of(home) == stores  # A drive that does not return must count as lost.
    europe = start_node("europe", options)
    europe.wait_ready()
    assert unclaimed(europe) == [("payroll", "acme"), ("saved", "acme")]
    restored = europe.command("backup_restore", str(tmp_path / "backups"), "--bucket", "saved")
    assert "is back with its settings" in restored.stderr
    assert app_of(europe, acme).s3().get_bucket_tagging(Bucket="saved")["TagSet"] == TAGS
    europe.command("buckets_reclaim", "--bucket", "payroll", "--into", "payroll-2")
    assert app_of(europe, acme).s3().get_object(Bucket="payroll-2", Key="k")["Body"].read() == LARGE
    assert keys(app_of(home, globex).s3(), "payroll") == []
    europe.command("backup_create", str(tmp_path / "backups"))
    app_of(europe, acme).client("s3vectors").get_vector_bucket(vectorBucketName="media")
    with pytest.raises(ClientError, match="not authorized"):
        vectors_of(europe, successor).get_vector_bucket(vectorBucketName="media")


def outcomes_until_exit(node: Node, s3: Any, bucket: str) -> set[str]:
    """Upload until the node has stopped, and return the kinds of answers."""
    found = set()

    def has_stopped() -> bool:
        try:
            found.add(str(s3.put_object(Bucket=bucket, Key="late", Body=b"x")["ResponseMetadata"]["HTTPStatusCode"]))
        except ClientError as error:
            found.add(str(error.response["ResponseMetadata"]["HTTPStatusCode"]))
        except BotoCoreError:
            pass  # The node has closed its port.
        return node.process.poll() is not None

    wait_until(has_stopped, "the node has stopped", 200)
    return found


@pytest.mark.long
@pytest.mark.parametrize("is_given_up", [True, False])
def test_a_replaced_site_acknowledges_nothing_when_its_link_returns(
    is_given_up: bool, sites: Sites, postgres_cluster: Cluster, start_node: StartNode
) -> None:
    home, old, link = sites.home, sites.europe, sites.link
    acme = add_tenant(home, "acme")
    at_old_site = app_of(old, acme).s3()
    at_old_site.create_bucket(Bucket="photos")
    await_copy(old)
    link.cut()
    if is_given_up:
        home.command("regions_delete", "--name", "europe", "--lost", "--yes")
    wait_until(lambda: b"anvil_region_last_seen_timestamp_seconds{" not in old.get("/metrics")[1], "europe is blind")
    at_old_site.put_object(Bucket="photos", Key="stranded", Body=b"x")
    with psycopg.connect(sites.options["REGIONAL_DATABASE_URL"]) as connection:
        connection.execute("UPDATE global_copy SET expires_at = now()")
    wait_until(lambda: app_of(old, acme).raw("HEAD", "/photos").status == 503, "the copy has expired")

    with postgres_cluster.databases() as databases:
        urls = {"GLOBAL_DATABASE_URL": link.global_url, "REGIONAL_DATABASE_URL": databases.regional_url}
        new = start_node("new", sites.options | urls)
        new.wait_ready()
        s3 = app_of(new, acme).s3()
        s3.create_bucket(Bucket="fresh")
        s3.put_object(Bucket="fresh", Key="k", Body=b"x")
        link.restore()
        assert outcomes_until_exit(old, at_old_site, "photos") <= {"503"}
        assert old.command("buckets_delete", "--bucket", "fresh", check=False).returncode == 1
        assert keys(s3, "fresh") == ["k"]
        reason = "Another site has taken" if is_given_up else "no deleted region"
        assert reason in home.command("regions_reinstate", "--name", "europe", check=False).stderr
        new.kill()
        link.execute(f"UPDATE control_store SET last_seen_at = now() - interval '5 minutes' {OF_EUROPE}")
        restarted = start_node("europe", sites.options)
        assert restarted.process.wait(200) == 1
        assert ("was deleted on" if is_given_up else "moved to another regional database") in restarted.log_text()
    if not is_given_up:
        returned = start_node("europe", sites.options, ("--accept-data-loss",))
        returned.wait_ready()
        assert keys(app_of(returned, acme).s3(), "photos") == ["stranded"]
