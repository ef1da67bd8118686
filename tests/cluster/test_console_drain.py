"""An operator replaces a node of a running cluster from the console of another node."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cluster.cluster import running_cluster
from tests.support.console_person import ConsolePerson
from tests.support.crashes.crash_load import content
from tests.support.node_process import RunningNode
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.long]

STATUS = "control/node/cluster/"


def test_a_node_is_drained_and_removed_while_its_objects_stay_readable(tmp_path: Path) -> None:
    with running_cluster(tmp_path, nodes=3, options={"REBALANCE": "false"}, migrated=True) as cluster:
        first, _, leaving = cluster.members
        password = first.anvil("users_create", "--username", "ada", "--role", "SuperAdmin")["password"]
        console = RunningNode(0, 0, 0, (), first.node.log, {"ANVIL_ADMIN_URL": first.node.description["admin_url"]}, {})
        admin = ConsolePerson(console, "ada", password)
        node_id = leaving.node.description["node_id"]
        bodies = {f"/photos/{number}": content(str(number), 300_000) for number in range(5)}

        def press(action: str, **answer: str) -> str:
            status, page = admin.post(STATUS, action=action, node=node_id, **answer)
            return page if status == 200 else admin.get(STATUS)[1]

        def is_drained() -> bool:
            assert {path: first.app.raw("GET", path).body for path in bodies} == bodies
            return ", drained<" in admin.get(STATUS)[1]

        wait_until(lambda: admin.get(STATUS)[1].count(">alive<") == 3, "the nodes see each other")
        assert first.app.raw("PUT", "/photos").status == 200
        assert {first.app.raw("PUT", path, body=body).status for path, body in bodies.items()} == {200}
        wait_until(lambda: len(leaving.shards) == len(bodies), "the node has a shard of each object")
        assert "2 nodes would be left" in press("drain")

        successor = cluster.add({"BOOTSTRAP_ADDRS": first.cluster_address})
        successor.start()
        successor.wait_ready()
        assert "This can be cancelled" in press("drain")
        assert "is draining" in press("drain", sure="yes")
        wait_until(is_drained, "the node is empty", 240, pause_seconds=1)
        assert len(successor.shards) == len(bodies)
        assert "was removed" in press("remove", sure="yes")
        leaving.stop()
        assert {path: first.app.raw("GET", path).body for path in bodies} == bodies
        wait_until(lambda: node_id not in admin.get(STATUS)[1], "the node is no longer listed", pause_seconds=1)
        assert "No shards need repair" in admin.get(STATUS)[1]
