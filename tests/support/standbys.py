"""Two regions of one node each, on the tests' PostgreSQL, for buckets with a standby."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import psycopg

from anvil.client import Client
from tests.integration.node.conftest import Node
from tests.integration.node.test_database_identity import SECRETS, add_tenant
from tests.support.postgres import Cluster
from tests.support.s3_node import App
from tests.support.waiting import wait_until

ENABLED = {"Status": "Enabled"}
CUSTOMER_KEY = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
"""The key of the objects whose names begin with `customer`."""


class Site:
    def __init__(self, folder: Path, name: str, options: Mapping[str, str]) -> None:
        self.name, self.options, self._folder = name, {**options, "REGION": name}, folder / name
        self.key: dict[str, str] = {}
        self.node = Node(self._folder, self.options)

    def start(self) -> None:
        self.node.kill()
        self.node = Node(self._folder, self.options)
        self.node.wait_ready()

    def skip_silence(self) -> None:
        """Skip the minutes for which the stopped region must be silent before it counts as lost."""
        rows = "region_id = (SELECT id FROM control_region WHERE name = %s)"
        with psycopg.connect(self.options["GLOBAL_DATABASE_URL"]) as connection:
            for table, column in (("control_store", "last_seen_at"), ("control_node", "started_at")):
                connection.execute(f"UPDATE {table} SET {column} = now() - interval '1 hour' WHERE {rows}", [self.name])

    def lose_shards(self) -> None:
        for path in (self._folder / "shards").rglob("*"):
            if path.is_file():
                path.unlink()

    @property
    def app(self) -> App:
        return App(self.node.description["api_url"], self.name, self.key["client_id"], self.key["client_secret"])

    @property
    def s3(self) -> Any:
        return self.app.s3()

    def client(self) -> Client:
        return Client(self.app.url, self.app.access_key, self.app.secret_key)

    def run(self, *arguments: str) -> Any:
        done = self.node.command(*arguments, "--format", "json", check=False)
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    def follow_manual(self, line: str) -> Any:
        """Run a line of the manual, such as `anvil admin standbys list`."""
        _, _, noun, verb, *arguments = line.split()
        return self.run(f"{noun}_{verb.replace('-', '_')}", *arguments)

    def refuse(self, *arguments: str) -> str:
        done = self.node.command(*arguments, check=False)
        assert done.returncode != 0, done.stdout
        return done.stderr

    def await_standby(self, bucket: str, state: str | None = "following") -> None:
        """Wait until this region reports the state and no delay. None means that there is no standby."""
        wanted = [] if state is None else [(state, 0, "")]

        def has_state() -> bool:
            rows = self.run("standbys_list", "--bucket", bucket)
            return [(row["state"], row["behind_seconds"], row["problem"]) for row in rows] == wanted

        wait_until(has_state, f"the standby of {bucket} is {state}", pause_seconds=0.5)

    def returned(self, bucket: str) -> dict[str, str]:
        return {row["key"]: row["outcome"] for row in self.run("standbys_list_returned", "--bucket", bucket)}


@contextmanager
def two_sites(postgres_cluster: Cluster, folder: Path, **options: str) -> Iterator[tuple[Site, Site]]:
    with postgres_cluster.databases() as first, postgres_cluster.databases() as second:
        shared = {**SECRETS, "GLOBAL_DATABASE_URL": first.global_url, "CROSS_REGION": "redirect", **options}
        sites = (
            Site(folder, "america", shared | {"REGIONAL_DATABASE_URL": first.regional_url}),
            Site(folder, "europe", shared | {"REGIONAL_DATABASE_URL": second.regional_url}),
        )
        try:
            for site in sites:
                site.node.wait_ready()
            sites[0].key = sites[1].key = add_tenant(sites[0].node, "acme")
            yield sites
        finally:
            for site in sites:
                site.node.kill()


def create_paired(site: Site, standby: Site, bucket: str, **settings: Any) -> Any:
    """Create a versioned bucket with a standby, and return the client of its region."""
    s3 = site.s3
    s3.create_bucket(Bucket=bucket, **settings)
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration=ENABLED)
    site.run("standbys_add", "--bucket", bucket, "--region", standby.name)
    return s3


def history(s3: Any, bucket: str) -> list[dict[str, Any]]:
    """Return all that a client can learn of each version and delete marker, in the order of the listing."""
    found = []
    for page in s3.get_paginator("list_object_versions").paginate(Bucket=bucket):
        found += page.get("DeleteMarkers", [])
        for listed in page.get("Versions", []):
            named = {"Bucket": bucket, "Key": listed["Key"], "VersionId": listed["VersionId"]}
            key = CUSTOMER_KEY if listed["Key"].startswith("customer") else {}
            got = s3.get_object(**named, **key, ChecksumMode="ENABLED")
            del got["ResponseMetadata"]
            tags, grants = s3.get_object_tagging(**named)["TagSet"], s3.get_object_acl(**named)["Grants"]
            found.append(listed | got | {"Body": got["Body"].read(), "Tags": tags, "Grants": grants})
    return found


def bodies(s3: Any, bucket: str) -> list[tuple[str, bytes]]:
    return [(each["Key"], each["Body"]) for each in history(s3, bucket) if "Body" in each]
