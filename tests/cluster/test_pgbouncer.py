"""Nodes that reach their databases through a PgBouncer that pools by transaction, and were told nothing of it."""

from __future__ import annotations

import json
import statistics
from collections.abc import Iterator

import pytest

from tests.support.cluster.cluster import Cluster, running_cluster
from tests.support.cluster.revocation import seconds_to_revoke

pytestmark = [pytest.mark.long, pytest.mark.slow]

REVOKED_WITHIN_SECONDS = 1.0


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Started at the same moment, on databases without a table."""
    with running_cluster(tmp_path_factory.mktemp("cluster"), nodes=2, pooled=True) as cluster:
        yield cluster


def test_objects_of_every_kind_are_everywhere_at_once(cluster: Cluster) -> None:
    one, two = (member.app for member in cluster.members)
    assert one.raw("PUT", "/photos").status == 200
    bodies = {f"/photos/{size}": bytes([size % 251]) * size for size in (0, 100, 3 << 20)}
    for path, body in bodies.items():
        assert one.raw("PUT", path, body=body).status == 200
    assert {path: two.raw("GET", path).body for path in bodies} == bodies
    two.s3().put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
    for number in range(20):
        assert (one, two)[number % 2].raw("PUT", "/photos/100", body=b"%d" % number).status == 200
    assert one.raw("GET", "/photos/100").body == b"19"
    assert len(one.s3().list_object_versions(Bucket="photos", Prefix="100")["Versions"]) == 21


def test_a_revoked_key_is_refused_by_all_within_a_second(cluster: Cluster) -> None:
    """No worker hears a notice of the database."""
    took = seconds_to_revoke(cluster, rounds=5)
    assert statistics.median(took) < REVOKED_WITHIN_SECONDS, took


def test_a_node_says_what_would_make_it_faster(cluster: Cluster) -> None:
    [node, _] = cluster.members
    status, body = node.node.get("/ready")
    assert status == 200
    assert "GLOBAL_DATABASE_DIRECT_URL" in json.loads(body)["checks"]["global_database"]["detail"]
    warnings = [line for line in node.node.log_lines() if line.get("message") == "Lost the LISTEN connection"]
    assert len(warnings) == 1, "once, however long it lasts"
