"""Applies the settings that Anvil requires to each Django database session, overriding the server's defaults."""

from __future__ import annotations

from collections.abc import Callable
from time import perf_counter
from typing import Any
from weakref import WeakSet

from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.backends.signals import connection_created

from dataplane.metadata.database.session_settings import KEEPALIVES, NO_TIMEOUTS, REQUIRED, SET
from dataplane.metadata.database.slow_queries import SlowQueryThreshold, log_slow_query

_SETTINGS = {**REQUIRED, **NO_TIMEOUTS, **KEEPALIVES}

_configured_sessions: WeakSet[Any] = WeakSet()
"""The sessions that are already configured. Django signals a new connection on every checkout from the pool."""


def register() -> None:
    connection_created.connect(install_query_timer, dispatch_uid="anvil slow queries")
    connection_created.connect(prepare_session, dispatch_uid="anvil session settings")


def prepare_session(connection: BaseDatabaseWrapper, **_: Any) -> None:
    session = connection.connection
    if connection.vendor != "postgresql" or session is None or session in _configured_sessions:
        return
    with session.cursor() as cursor:
        parameters = {"in_transaction": False, "pid": session.info.backend_pid}
        cursor.execute(SET, {**parameters, "names": list(_SETTINGS), "values": list(_SETTINGS.values())})
    _configured_sessions.add(session)


def install_query_timer(connection: BaseDatabaseWrapper, **_: Any) -> None:
    if _timed not in connection.execute_wrappers:
        connection.execute_wrappers.append(_timed)


def _timed(execute: Callable[..., Any], sql: str, params: Any, many: bool, context: Any) -> Any:
    began = perf_counter()
    try:
        return execute(sql, params, many, context)
    finally:
        if (seconds := perf_counter() - began) >= SlowQueryThreshold.seconds:
            log_slow_query(sql, seconds)
