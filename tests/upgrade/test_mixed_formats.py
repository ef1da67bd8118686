"""Compression and tiers wait for the last node of version 0.1, while Iceberg tables work beside it."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.cluster.proof_of_losses import wait_all_known
from tests.support.cluster.cluster import Cluster, running_cluster
from tests.support.cluster.member import Member
from tests.support.compression import log_lines
from tests.support.iceberg import ORDERS, Catalog
from tests.support.metadata import rows
from tests.support.node_process import PRESENT
from tests.support.programs.other_stores import OtherStore, minio
from tests.support.waiting import wait_until
from tests.upgrade.checkout import first_version_or_skip

__all__ = ["minio"]

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]

BODY = log_lines(3 << 20)
REMOTE_SIZES = "SELECT size FROM blob WHERE stores = '{}'"


def upgrade(cluster: Cluster, member: Member) -> None:
    assert member.stop() == 0
    member.software = PRESENT
    member.options["COMPRESS_OBJECTS"] = "*"
    member.start()
    member.wait_ready()
    wait_all_known(cluster)


def test_new_formats_are_written_only_after_the_last_node_is_upgraded(tmp_path: Path, minio: OtherStore) -> None:
    released = first_version_or_skip("INLINE_OBJECT_BYTES")
    minio.s3().create_bucket(Bucket="mixed-formats")
    (secret := tmp_path / "secret").write_text(minio.secret_key)
    remote = (f"--url={minio.url}", "--bucket=mixed-formats", f"--access-key={minio.access_key}")
    add_tier = ("tiers_create", "COLD", *remote, f"--secret-key-file={secret}")
    compress = ("buckets_set_compression", "--bucket=logs", "--compression=on")
    with running_cluster(tmp_path, nodes=2, isolated=False, software=released) as cluster:
        first, last = cluster.members
        upgrade(cluster, first)
        first.app.s3().create_bucket(Bucket="logs")
        for command in (add_tier, compress):
            refused = first.node.command(*command, check=False)
            assert refused.returncode and last.node.description["node_id"] in refused.stderr
        first.app.s3().put_object(Bucket="logs", Key="before", Body=BODY)
        assert last.app.raw("GET", "/logs/before").body == BODY
        location = Catalog(first.app, "logs").create()["metadata-location"]
        assert b"table-uuid" in last.app.raw("GET", location.removeprefix("s3:/")).body

        upgrade(cluster, last)
        assert Catalog(last.app, "logs").call("GET", ORDERS)["metadata-location"] == location
        first.anvil(*add_tier)
        last.app.s3().put_object(Bucket="logs", Key="after", Body=BODY, StorageClass="COLD")
        url = cluster.databases.regional_url
        [(size,)] = wait_until(lambda: rows(url, REMOTE_SIZES), "the object is on the tier", pause_seconds=0.2)
        assert size < len(BODY) / 4
        for member in cluster.members:
            assert member.app.raw("GET", "/logs/before").body == member.app.raw("GET", "/logs/after").body == BODY

        assert last.stop() == 0
        last.software = released
        last.start()
        assert last.node.process.wait(120) == 1
        assert "Install Anvil 0.3.0 or later" in last.node.log_text()
