"""The database nodes adjust and repair themselves, and give up data only on evidence."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from anvil_durability.cluster.database.requirements import missing_programs
from tests.support.cluster.database_nodes import DatabaseNode, eventually, running_nodes, settle

pytestmark = [
    pytest.mark.long,
    pytest.mark.timeout(900),
    pytest.mark.skipif(bool(missing_programs()), reason="etcd or Patroni is not installed"),
]


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[DatabaseNode]]:
    with running_nodes(tmp_path_factory.mktemp("upkeep")) as started:
        yield started


def test_the_connection_limit_grows_with_the_cluster(nodes: list[DatabaseNode]) -> None:
    primary, *standbys = settle(nodes)
    assert primary.query("SHOW max_connections") == "120"
    for node in nodes:
        node.change_record(member_count=16)
    eventually(lambda: all(int(node.query("SHOW max_connections")) >= 320 for node in nodes), "the limit is raised")
    assert settle(nodes)[0] in standbys
    for node in nodes:
        assert node.log.read_text().count("Restarting the database server") == 1
        assert "insufficient parameter settings" not in (node.files.directory / "patroni.log").read_text()
