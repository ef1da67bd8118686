"""Data that an earlier wheel's PostgreSQL wrote moves to the current wheel, to a distribution's build, and back.

DISTRIBUTION_POSTGRES names the bin directory of another build than the one that `make other-postgres` installs.
"""

from __future__ import annotations

import os
import random
from pathlib import Path

import pytest

from anvil_durability.databases.binaries import find_binaries
from tests.support.crashes.drive_load import DriveLoad
from tests.support.crashes.drive_losses import lose, replace_and_heal
from tests.support.crashes.drive_node import DriveNode, drive_node
from tests.support.metadata import rows
from tests.support.node_process import ROOT
from tests.support.waiting import wait_until
from tests.upgrade.checkout import only_for_release, software_or_skip

WITH_POSTGRESQL_18_4 = "bc251e18"
pytestmark = [pytest.mark.long, pytest.mark.timeout(1800), only_for_release(WITH_POSTGRESQL_18_4)]

DISTRIBUTION = Path(os.environ.get("DISTRIBUTION_POSTGRES") or ROOT / ".cache" / "postgresql" / "bin")
INDEX = {"vectorBucketName": "media", "indexName": "points"}
GRAPHS = "SELECT FROM pg_index JOIN pg_class c ON c.oid = indexrelid JOIN pg_am a ON a.oid = c.relam"


def point(number: int) -> dict[str, list[float]]:
    chance = random.Random(number)
    return {"float32": [chance.uniform(-1, 1) for _ in range(4)]}


def put_points(node: DriveNode, numbers: range) -> None:
    vectors = [{"key": str(number), "data": point(number)} for number in numbers]
    node.app.client("s3vectors").put_vectors(**INDEX, vectors=vectors)


def check_points(node: DriveNode, count: int) -> None:
    client = node.app.client("s3vectors")
    for number in (0, 5000, count - 1):
        [nearest] = client.query_vectors(**INDEX, queryVector=point(number), topK=1)["vectors"]
        assert nearest["key"] == str(number)


def programs_in_use(node: DriveNode) -> set[Path]:
    """Return the directories of the running server and of its WAL receivers."""
    found = set()
    for listing in Path(f"/proc/{node.life.process.pid}/task").glob("*/children"):
        found |= {Path(f"/proc/{pid}/exe").resolve() for pid in listing.read_text().split()}
    programs = {path for path in found if path.name in ("postgres", "pg_receivewal")}
    assert {path.name for path in programs} == {"postgres", "pg_receivewal"}
    return {path.parent for path in programs}


@pytest.mark.skipif(not DISTRIBUTION.exists(), reason="run `make proof NAME=postgres-builds`, which needs micromamba")
def test_each_build_reads_and_recovers_what_the_previous_one_wrote(tmp_path: Path) -> None:
    option, count = {"EMBEDDED_DATABASE_BINARIES": str(DISTRIBUTION)}, 10_500
    with drive_node(tmp_path, 6) as node:
        node.start(software=software_or_skip(WITH_POSTGRESQL_18_4))
        assert rows(node.databases.regional_url, "SHOW server_version") == [("18.4",)]
        load = DriveLoad(node.app)
        load.write_some()
        client = node.app.client("s3vectors")
        client.create_vector_bucket(vectorBucketName="media")
        client.create_index(**INDEX, dataType="float32", dimension=4, distanceMetric="euclidean")
        for first in range(0, count, 500):
            put_points(node, range(first, first + 500))
        has_graph = (node.databases.regional_url, f"{GRAPHS} WHERE amname = 'hnsw' AND indisvalid")
        wait_until(lambda: bool(rows(*has_graph)), "the vectors have an HNSW index", 300, pause_seconds=1)
        node.wait_mirrored(2)
        node.stop()

        for directory, options in ((find_binaries(), {}), (DISTRIBUTION, option), (find_binaries(), {})):
            node.start(**options)
            node.wait_mirrored(2)
            assert programs_in_use(node) == {directory.resolve()}
            load.check()
            check_points(node, count)

            # The mirror has a base backup and WAL from the previous build.
            primary = node.primary
            lose(node, load, [primary], killed=False)
            assert node.logged("The embedded database was rebuilt from a mirror")
            check_points(node, count)
            replace_and_heal(node, [primary], 2)
            assert programs_in_use(node) == {directory.resolve()}

            put_points(node, range(count, count + 500))
            count += 500
            node.kill()  # The next build has to replay this one's WAL.
