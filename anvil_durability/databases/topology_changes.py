"""Detects changes of the topology: regions, cells, nodes, stores, and the members and secret of a cluster.

Work that reads only these small tables can rest while objects are written.
"""

from __future__ import annotations

from django.db import Error, connection

from anvil_durability.databases.in_thread import in_thread
from control.models import Cell, ClusterMember, Node, Region, SecretRotation, Store
from dataplane.tasks.changes import CommitWatcher
from dataplane.tasks.registry import LONG_IDLE_INTERVAL_SECONDS, PeriodicJob

_MODELS = (Region, Cell, Node, Store, ClusterMember, SecretRotation)
_ROWS = " UNION ALL ".join(f"SELECT xmin FROM {model._meta.db_table}" for model in _MODELS)  # noqa: S608 - no input
_FINGERPRINT = f"SELECT concat(count(*), ' ', sum(xmin::text::int8), ' ', pg_postmaster_start_time()) FROM ({_ROWS}) r"  # noqa: S608
"""Each version of a row has the ID of the transaction that wrote it, so this shows the changes of any writer."""


class TopologyWatcher(CommitWatcher):
    def periodic_job(self, every_seconds: float) -> PeriodicJob:
        """Return the job that keeps the watcher current. It must rest on a watcher of all commits."""
        return PeriodicJob("watch-topology", self.look, every_seconds, LONG_IDLE_INTERVAL_SECONDS)

    async def look(self) -> None:
        try:
            self.show(await in_thread(topology_fingerprint))
        except Error:  # The jobs now stop resting, and report the error themselves.
            self.show(None)


def topology_fingerprint() -> str:
    """Return a text that changes with the topology, and when another server answers. Raises django.db.Error."""
    with connection.cursor() as cursor:
        cursor.execute(_FINGERPRINT)
        [fingerprint] = cursor.fetchone()
        return str(fingerprint)
