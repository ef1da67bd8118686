"""The entry point of the database agent: `python -m anvil_site.cluster.database ARGUMENTS`.

Keep this module's name and arguments. A running supervisor may restart the agent after its package was upgraded.
"""

from __future__ import annotations

import json
import logging
import os
import resource
import signal
import socket
import sys
from pathlib import Path

from anvil_durability.child_process import adopting_orphans
from anvil_durability.cluster.database.agent import DatabaseAgent
from anvil_durability.cluster.database.configuration import PLANNED_NODES, ServerSizes
from anvil_durability.maintenance import cluster_upgrade, shard_inventory
from anvil_durability.node_state.primary_store import inherited_primary
from anvil_durability.storage_layout import StorageLayout
from anvil_site.cluster.latest_view import LatestView
from anvil_site.observability import logs
from anvil_site.python_versions import align_standard_library


def main() -> None:
    align_standard_library()
    given = json.loads(sys.argv[1])
    primary = inherited_primary()
    layout = StorageLayout(primary.as_path() if primary else Path(given["store"]))
    _, limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))  # Each connection of the cluster needs two descriptors.
    signal.signal(signal.SIGHUP, lambda *_: None)
    logs.configure(given["log_level"], process="database-agent", form=given["log_format"], folder=layout.logs)
    stores, old = [Path(path) for path in given.get("stores", ())], given.get("old_binaries")
    hold_reason, queries = cluster_upgrade.hold_if_needed(layout, stores, Path(old) if old else None)
    with adopting_orphans():
        agent = DatabaseAgent(
            layout,
            ServerSizes(given["settings"], given.get("min_free_bytes", 0), given.get("planned_nodes", PLANNED_NODES)),
            is_standalone=given["is_standalone"],
            stores=stores,
            queries={**queries, shard_inventory.QUERY: lambda: shard_inventory.list_shards(stores)},
            hold_reason=hold_reason,
            workers=given.get("workers", 1),
        )
        agent.members = LatestView(layout)
        agent.may_move_primary = given.get("may_move_primary", True)
        status = agent.run(socket.socket(fileno=given["listener"]))
    logging.shutdown()
    os._exit(status)  # The router's thread still runs.


if __name__ == "__main__":
    main()
