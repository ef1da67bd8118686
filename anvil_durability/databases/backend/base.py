"""Django's PostgreSQL backend, with connections that follow a failover and turn to the region's copy during a cut."""

from __future__ import annotations

from collections.abc import Callable
from functools import cached_property
from typing import Any, Final, cast

import psycopg
from django.db import DEFAULT_DB_ALIAS, DatabaseError, connections
from django.db.backends.postgresql import base
from psycopg import IsolationLevel

from control.global_copy.link import LINK, PATIENCE_SECONDS
from control.global_copy.local_changes import REFUSED
from control.global_copy.source import CutOff, Source, current_source
from control.global_copy.transfer import REGIONAL
from dataplane.metadata.database.failover_connection import FailoverConnection, Patience, is_closed_by_server

_FIRST_CONNECT_SECONDS: Final = 2
_BEYOND_THE_COPY: Final = (REFUSED, psycopg.errors.UndefinedTable.sqlstate, psycopg.errors.UndefinedFunction.sqlstate)


class DatabaseWrapper(base.DatabaseWrapper):
    """Django can be given a connection class only for its pool, which commands and the supervisor do not use."""

    is_on_copy = False
    """Whether the connection leads to the region's copy of the global database."""

    def get_new_connection(self, conn_params: dict[str, Any]) -> Any:
        self.isolation_level, self.is_on_copy = IsolationLevel.READ_COMMITTED, False
        if self.alias != DEFAULT_DB_ALIAS or LINK.settings is None or current_source.get() is Source.TRIAL:
            return self._connect(conn_params)
        if not LINK.is_cut_off:
            is_brief = LINK.may_have_copy
            try:
                return self._connect_to_original(conn_params, is_brief=is_brief)
            except psycopg.OperationalError:
                if not LINK.is_lost():
                    if not is_brief:
                        raise
                    return self._connect_to_original(conn_params, is_brief=False)
        LINK.require_copy()
        self.is_on_copy = True
        if _name_the_cut not in self.execute_wrappers:
            self.execute_wrappers.insert(0, _name_the_cut)
        return self._copy._connect(self._copy.get_connection_params())

    @cached_property
    def _copy(self) -> DatabaseWrapper:
        """The source of connections to the copy. With one pool, threads that use both databases could deadlock."""
        settings = connections.settings[REGIONAL]
        if (pool := cast("Any", self).pool) is not None:
            limits = {"min_size": 0, "max_size": pool.max_size, "reconnect_failed": None, "check": None}
            settings = settings | {"OPTIONS": settings["OPTIONS"] | {"pool": settings["OPTIONS"]["pool"] | limits}}
        return DatabaseWrapper(settings, "global_copy")

    def _connect_to_original(self, conn_params: dict[str, Any], *, is_brief: bool) -> Any:
        connection = self._connect(conn_params, is_brief=is_brief)
        if cast("Any", self).pool is not None:  # A command or a migration is never abandoned on a suspicion.
            connection.patience = Patience(PATIENCE_SECONDS, LINK.is_lost)
        return connection

    def _connect(self, conn_params: dict[str, Any], *, is_brief: bool = False) -> Any:
        if (pool := cast("Any", self).pool) is None:
            limit: dict[str, Any] = {"connect_timeout": _FIRST_CONNECT_SECONDS} if is_brief else {}
            return FailoverConnection.connect(**conn_params | limit)
        pool.open()
        timeout = PATIENCE_SECONDS if is_brief else None
        connection = pool.getconn(timeout)
        if is_closed_by_server(connection):  # The pool's other connections have probably ended too.
            pool.drain()
            pool.putconn(connection)
            connection = pool.getconn(timeout)
        connection.patience = None
        return connection


def _name_the_cut(execute: Callable[..., Any], sql: str, params: Any, many: bool, context: Any) -> Any:
    try:
        return execute(sql, params, many, context)
    except DatabaseError as error:
        if context["connection"].is_on_copy and getattr(error.__cause__, "sqlstate", None) in _BEYOND_THE_COPY:
            raise CutOff  # noqa: B904 - it has a cause of its own
        raise
