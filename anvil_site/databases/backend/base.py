"""Django's PostgreSQL backend, with connections that follow a failover."""

from __future__ import annotations

from typing import Any

from django.db.backends.postgresql import base
from psycopg import IsolationLevel

from dataplane.metadata.database.failover_connection import FailoverConnection


class DatabaseWrapper(base.DatabaseWrapper):
    """Django can be given a connection class only for its pool, which commands and the supervisor do not use."""

    def get_new_connection(self, conn_params: dict[str, Any]) -> Any:
        if self.settings_dict["OPTIONS"].get("pool"):
            return super().get_new_connection(conn_params)
        self.isolation_level = IsolationLevel.READ_COMMITTED
        return FailoverConnection.connect(**conn_params)
