"""A region is given up while it is cut off, and returns with its data but without the access that has ended."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import psycopg
import pytest
from botocore.exceptions import ClientError
from psycopg import sql
from psycopg.conninfo import conninfo_to_dict

from tests.integration.node.conftest import Node, StartNode
from tests.integration.node.test_database_identity import LARGE, SECRETS, add_tenant, keys, unclaimed
from tests.support.first_app import app_of
from tests.support.identities import allow, document
from tests.support.manual.blocks import shell_block
from tests.support.postgres import Cluster, Databases
from tests.support.waiting import wait_until

OF_EUROPE = "WHERE region_id = (SELECT id FROM control_region WHERE name = 'europe')"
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


def test_a_region_is_given_up_and_returns(
    europe_url: str, databases: Databases, link: Link, start_node: StartNode
) -> None:
    urls = {"GLOBAL_DATABASE_URL": databases.global_url, "REGIONAL_DATABASE_URL": databases.regional_url}
    home = start_node("home", {**SECRETS, **urls, "REGION": "us-east-1"})
    home.wait_ready()
    options = {**SECRETS, "GLOBAL_DATABASE_URL": link.url, "REGIONAL_DATABASE_URL": europe_url, "REGION": "europe"}
    europe = start_node("europe", options)
    europe.wait_ready()
    acme, globex = add_tenant(home, "acme"), add_tenant(home, "globex")
    s3, iam = app_of(europe, acme).s3(), app_of(home, acme).client("iam")
    s3.create_bucket(Bucket="payroll", ObjectLockEnabledForBucket=True)
    s3.put_object(Bucket="payroll", Key="k", Body=LARGE)
    iam.create_user(UserName="alex")
    vectors = app_of(europe, acme).client("s3vectors")
    vectors.create_vector_bucket(vectorBucketName="media")
    shared = document(allow("s3vectors:GetVectorBucket", Principal={"AWS": "arn:aws:iam::acme:user/alex"}))
    vectors.put_vector_bucket_policy(vectorBucketName="media", policy=shared)
    link.execute("UPDATE control_region SET has_encrypted_content = true WHERE name = 'europe'")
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
    assert json.loads(listed.stdout) == [{"bucket": "payroll", "tenant": "acme", "object_lock": True}]
    home.command(*confirm)
    assert "europe" not in home.command("cluster_status").stdout
    wait_until(lambda: LAST_SEEN not in home.get("/metrics")[1], "the metric has ended")
    app_of(home, globex).s3().create_bucket(Bucket="payroll")
    iam.delete_user(UserName="alex")
    iam.create_user(UserName="alex")
    successor = iam.create_access_key(UserName="alex")["AccessKey"]

    link.restore()
    assert europe.process.wait(200) == 0
    assert "the node's region has been deleted" in europe.log_text()
    refused = start_node("europe", options)
    assert refused.process.wait(200) == 1
    assert "anvil admin regions create --name europe" in refused.log_text()

    home.command("regions_create", "--name", "europe")
    europe = start_node("europe", options)
    europe.wait_ready()
    assert unclaimed(europe) == [("payroll", "acme")]
    europe.command("buckets_reclaim", "--bucket", "payroll", "--into", "payroll-2")
    assert app_of(europe, acme).s3().get_object(Bucket="payroll-2", Key="k")["Body"].read() == LARGE
    assert keys(app_of(home, globex).s3(), "payroll") == []
    app_of(europe, acme).client("s3vectors").get_vector_bucket(vectorBucketName="media")
    with pytest.raises(ClientError, match="not authorized"):
        vectors_of(europe, successor).get_vector_bucket(vectorBucketName="media")
    with pytest.raises(psycopg.Error, match="cannot read the data of this region"):
        link.execute(f"UPDATE control_node SET version = '0.4.0', started_at = statement_timestamp() {OF_EUROPE}")
