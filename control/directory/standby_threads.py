"""Runs the directory's reads on a standby while a self-managed cluster has no primary."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from functools import partial
from typing import Any, TypeVar

from django.db import DEFAULT_DB_ALIAS, Error, connections
from django.db.utils import load_backend

from control.directory.orm_threads import OrmThreadPool
from dataplane.errors import MetadataUnavailable
from dataplane.metadata.database.standby_reads import StandbyFallback

R = TypeVar("R")

_THREADS = 2
_REUSE_SECONDS = 10
"""A connection serves one failover. The agent has closed it by the next one."""


class StandbyThreadPool:
    """Wraps a pool for reads. The fallback has threads of its own, because those of the pool wait for the primary."""

    def __init__(self, primary: OrmThreadPool, settings: dict[str, Any]) -> None:
        """`settings` replace those of the default database on the standby."""
        self._primary = primary
        self._settings = settings
        self._standby = OrmThreadPool("directory-standby", _THREADS, repeatable=False)
        self._thread = threading.local()
        self._fallback = StandbyFallback()

    def submit(self, function: Callable[..., R], *arguments: object) -> asyncio.Future[R]:
        call = partial(function, *arguments)
        return asyncio.ensure_future(
            self._fallback.run(lambda: self._primary.submit(call), lambda: self._standby.submit(self._on_standby, call))
        )

    def close(self) -> None:
        self._primary.close()
        self._standby.close()

    def _on_standby(self, call: Callable[[], R]) -> R:
        if not hasattr(self._thread, "connection"):
            settings = {**connections.settings[DEFAULT_DB_ALIAS], **self._settings, "CONN_MAX_AGE": _REUSE_SECONDS}
            self._thread.connection = load_backend(settings["ENGINE"]).DatabaseWrapper(settings, DEFAULT_DB_ALIAS)
            connections[DEFAULT_DB_ALIAS] = self._thread.connection  # Django keeps connections per thread too.
        try:
            return call()
        except Error as error:
            raise MetadataUnavailable(str(error).strip()) from error
