"""Two regions of the last release, on their own PostgreSQL, are upgraded one at a time while clients use both."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.integration.node.conftest import Node
from tests.integration.node.test_cut_off_region import await_copy, works
from tests.integration.node.test_database_identity import SECRETS, add_tenant
from tests.support.cluster.site_timings import Writer
from tests.support.first_app import app_of
from tests.support.identities import allow, document, name
from tests.support.node_process import PRESENT, Software
from tests.support.ports import free_ports
from tests.support.postgres import Cluster
from tests.support.programs.wide_area_link import WideAreaLink, wide_area_link
from tests.support.s3_node import App
from tests.support.waiting import wait_until
from tests.upgrade.checkout import from_version, only_for_last_release, software_or_skip

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800), only_for_last_release()]

CLUSTER_SECRET = os.urandom(32).hex()


class Region:
    """A region of one node, which keeps its address across restarts."""

    def __init__(self, directory: Path, link: WideAreaLink, regional_url: str) -> None:
        port, cluster_port = free_ports(2)
        self.name, self.link, self._directory = directory.name, link, directory
        self._options = SECRETS | {
            "GLOBAL_DATABASE_URL": link.url,
            "REGIONAL_DATABASE_URL": regional_url,
            "REGION": self.name,
            "API_LISTEN_ADDR": f"127.0.0.1:{port}",
            "PUBLIC_API_ADDR": f"http://127.0.0.1:{port}",
            "CROSS_REGION": "proxy",
            "CLUSTER_SECRET": CLUSTER_SECRET,
            "CLUSTER_LISTEN_ADDR": f"/ip4/127.0.0.1/udp/{cluster_port}/quic-v1",
        }
        self.node: Node

    def start(self, software: Software) -> None:
        self.node = Node(self._directory, self._options, software=software)
        self.node.wait_ready()


@pytest.fixture
def regions(tmp_path: Path, postgres_cluster: Cluster) -> Iterator[list[Region]]:
    released, found = software_or_skip(from_version()), []
    with ExitStack() as stack:

        def new_database() -> str:
            stack.callback(postgres_cluster.drop, database := f"regions_{os.urandom(4).hex()}")
            return postgres_cluster.create(database)

        global_url = new_database()
        for each in ("us-east-1", "europe"):
            region = Region(tmp_path / each, stack.enter_context(wide_area_link(global_url)), new_database())
            stack.callback(lambda region=region: region.node.kill())
            region.start(released)
            found.append(region)
        yield found


class History:
    """The objects and revocations of all stages so far, which must hold in both regions."""

    def __init__(self, apps: Sequence[App]) -> None:
        self._apps = apps
        self._objects: dict[tuple[str, str], bytes] = {}
        self._revoked: list[App] = []

    def extend(self) -> None:
        """Create a bucket and revoke a key through each region, and use both through the other one."""
        for here, there in (self._apps, reversed(self._apps)):
            here.s3().create_bucket(Bucket=(bucket := name("bucket")))
            iam, user = here.client("iam"), name("user")
            iam.create_user(UserName=user)
            iam.put_user_policy(UserName=user, PolicyName="all", PolicyDocument=document(allow("s3:*")))
            remote = there.with_key(key := iam.create_access_key(UserName=user)["AccessKey"])
            for size in (100, 300_000):
                self._objects[bucket, str(size)] = body = os.urandom(size)
                remote.s3().put_object(Bucket=bucket, Key=str(size), Body=body)
            iam.update_access_key(UserName=user, AccessKeyId=key["AccessKeyId"], Status="Inactive")
            wait_until(lambda remote=remote: not works(remote), "the revocation has arrived")
            self._revoked.append(remote)

    def check(self) -> None:
        for s3 in (app.s3() for app in self._apps):
            for (bucket, key), body in self._objects.items():
                assert s3.get_object(Bucket=bucket, Key=key)["Body"].read() == body
        assert not any(map(works, self._revoked))


def test_regions_are_upgraded_in_turn_and_then_survive_a_cut(regions: list[Region]) -> None:
    acme = add_tenant(regions[0].node, "acme")
    apps = [app_of(region.node, acme) for region in regions]
    for region, app in zip(regions, apps, strict=True):
        app.s3().create_bucket(Bucket=region.name)
    history, writers = History(apps), [Writer(app, region.name) for region, app in zip(regions, apps, strict=True)]
    history.extend()

    with writers[0].running(), writers[1].running():
        for region, writer in zip(regions, writers, strict=True):
            writer.watch(0)
            assert [each.failures for each in writers] == [[], []]
            assert region.node.stop() == 0
            region.start(PRESENT)
            writer.watch(0)
            writer.failures.clear()  # A region of one node is down while it restarts. The other must not notice.
            history.extend()
            history.check()
            region.node.command("cluster_status")

        for region in regions:
            await_copy(region.node)
            region.link.cut()
        for app, writer in zip(apps, writers, strict=True):
            wait_until(lambda app=app: b"cut off" in app.raw("PUT", "/new").body, "the region uses its copy")
            writer.watch(0)
        history.check()
    assert [each.failures for each in writers] == [[], []]
