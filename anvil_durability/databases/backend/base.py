"""Django's PostgreSQL backend, with connections that follow a failover."""

from __future__ import annotations

from typing import Any, cast

from django.db.backends.postgresql import base
from psycopg import IsolationLevel

from dataplane.metadata.database.failover_connection import FailoverConnection, is_closed_by_server


class DatabaseWrapper(base.DatabaseWrapper):
    """Django can be given a connection class only for its pool, which commands and the supervisor do not use."""

    def get_new_connection(self, conn_params: dict[str, Any]) -> Any:
        if self.settings_dict["OPTIONS"].get("pool"):
            return self._take_from_pool(conn_params)
        self.isolation_level = IsolationLevel.READ_COMMITTED
        return FailoverConnection.connect(**conn_params)

    def _take_from_pool(self, conn_params: dict[str, Any]) -> Any:
        """Take a connection, but replace the pool's connections first if the server has closed this one."""
        connection = super().get_new_connection(conn_params)
        if not is_closed_by_server(connection):
            return connection
        pool = cast("Any", self).pool
        pool.drain()
        pool.putconn(connection)
        return super().get_new_connection(conn_params)
