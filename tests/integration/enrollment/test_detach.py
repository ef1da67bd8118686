"""A copy that Patroni has left behind becomes a standalone database."""

from __future__ import annotations

from pathlib import Path

from anvil_durability.cluster.database.detach import detach_database
from anvil_durability.cluster.database.timelines import TimelineFiles
from anvil_durability.databases.postgres import EmbeddedPostgres
from tests.support.cluster.database_nodes import certified_nodes


def test_a_copy_is_recovered_although_its_promotion_was_interrupted(tmp_path: Path) -> None:
    [node] = certified_nodes(tmp_path, 1)
    server = EmbeddedPostgres(node.layout.postgres)
    try:
        server.start()
        node.query("CREATE TABLE kept AS SELECT 7")
        server.stop()
        TimelineFiles(node.files.wal).skip_to(4)
        detach_database(node.layout)
        server.start()
        assert node.query("TABLE kept") == 7
    finally:
        server.stop()
