"""`anvil database upgrade` on a single node, from the wheel's PostgreSQL 16 to its default version."""

from __future__ import annotations

import shlex
import shutil
import signal
import subprocess
from pathlib import Path

import psycopg
import pytest

from anvil_durability.databases.binaries import MAJOR_VERSION, OLD_OPTION, OPTION, find_binaries, find_old_binaries
from anvil_durability.databases.postgres import data_version, server_pid
from tests.faults.kill_cases import UPGRADE_POINTS
from tests.support.crashes.drive_load import DriveLoad
from tests.support.crashes.drive_node import DriveNode, destroy, drive_node
from tests.support.manual.blocks import shell_block
from tests.support.metadata import rows
from tests.support.node_process import PRESENT, READY_SECONDS, is_alive, node_environment
from tests.support.waiting import wait_until
from tests.upgrade.checkout import only_for_last_release

pytestmark = [pytest.mark.long, pytest.mark.timeout(1200), only_for_last_release()]

INDEX = {"vectorBucketName": "media", "indexName": "points"}


@pytest.fixture
def old() -> dict[str, str]:
    return {OPTION: str(find_old_binaries(16, None))}


def launch(node: DriveNode, *arguments: str, **options: str) -> subprocess.Popen[str]:
    words = arguments or shlex.split(shell_block("operate/upgrade.md", "database upgrade"))[1:]
    environ = node_environment() | {"STORAGE_PATH": ",".join(map(str, node.paths))} | options
    return subprocess.Popen(
        PRESENT.command(*words), env=environ, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    )


def run(node: DriveNode, status: int, *arguments: str, **options: str) -> str:
    """Run a command, by default the upgrade, and return its output."""
    process = launch(node, *arguments, **options)
    output, _ = process.communicate(timeout=READY_SECONDS)
    assert process.returncode == status, output
    return output


def test_an_upgrade_that_is_killed_at_every_step_loses_nothing(tmp_path: Path, old: dict[str, str]) -> None:
    converted, fenced, committed, installed = ({"ANVIL_FAILPOINTS": f"{point}=kill"} for point in UPGRADE_POINTS)
    with drive_node(tmp_path, 3) as node:
        node.start(**old)
        load, vectors, point = DriveLoad(node.app), node.app.client("s3vectors"), {"float32": [1.0, 2.0]}
        load.write_some()
        vectors.create_vector_bucket(vectorBucketName="media")
        vectors.create_index(**INDEX, dataType="float32", dimension=2, distanceMetric="euclidean")
        vectors.put_vectors(**INDEX, vectors=[{"key": "a", "data": point}])
        assert "is running. Stop it" in run(node, 1)
        node.kill()
        assert "Run `anvil database upgrade`" in node.refusal()

        staging = node.primary / "postgres.upgrading"
        with launch(node) as process:
            wait_until(
                lambda: any(staging.glob("converted/data/pg_upgrade_output.d/*/log/*dump_[0-9]*")),
                "a dump",
                READY_SECONDS,
            )
            orphan = wait_until(lambda: server_pid(staging / "converted"), "pg_upgrade starts the new server")
            process.kill()
        run(node, -signal.SIGKILL, **converted)
        assert not is_alive(orphan)
        run(node, -signal.SIGKILL, **fenced)
        node.start(**old)
        load.write_some()  # The converted copy lacks these writes.
        node.wait_mirrored(1)
        node.stop()

        run(node, -signal.SIGKILL, **committed)
        assert "`anvil database upgrade` again" in node.refusal("--accept-data-loss", **old)
        run(node, -signal.SIGKILL, **installed)
        run(node, 0)
        assert not staging.exists()
        assert [data_version(path) for path in node.primary.glob("set-aside/*/*")] == [16]
        assert "cannot go back" in run(node, 1, **old)

        destroy(node.primary)  # Only the mirror that the command has built is left.
        node.start()
        assert rows(node.databases.regional_url, "SHOW server_version")[0][0].startswith(f"{MAJOR_VERSION}.")
        load.check()
        assert vectors.query_vectors(**INDEX, queryVector=point, topK=1)["vectors"][0]["key"] == "a"


def test_a_failed_upgrade_leaves_the_mirrors_and_snapshots_usable(tmp_path: Path, old: dict[str, str]) -> None:
    with drive_node(tmp_path, 3) as node:
        node.start(**old)
        with psycopg.connect(node.databases.regional_url, dbname="postgres") as connection:
            connection.execute("CREATE TABLE unconvertible (value regproc)")
        node.stop()
        database, stale = node.primary / "postgres", tmp_path / "stale"
        assert f"{OLD_OPTION}: {find_binaries()} has PostgreSQL" in run(node, 1, **{OLD_OPTION: str(find_binaries())})
        assert "unconvertible.value" in run(node, 1)
        assert not (node.primary / "postgres.upgrading").exists()
        subprocess.run(["cp", "-a", database, stale], check=True)

        node.start(**old)
        load = DriveLoad(node.app)
        load.write_some()
        node.stop()
        shutil.rmtree(database)
        assert "needs PostgreSQL 16" in node.refusal()
        stale.rename(database)
        assert "Start the node with the old programs" in run(node, 1)

        node.start(**old, METADATA_SNAPSHOT_INTERVAL_SECONDS="2", METADATA_SNAPSHOT_TIME_PERCENT="20")
        wait_until(lambda: " finished" in run(node, 0, "recover", "--list"), "a snapshot", READY_SECONDS, 3)
        node.stop()
        destroy(node.primary / "postgres")
        assert "needs PostgreSQL 16" in run(node, 1, "recover")
        destroy(*tmp_path.glob("*/mirror"))
        run(node, 0, "recover")
        node.start()
        load.check()
