"""Declares the part of a connection that queries may use if they also run in Django's transactions."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Protocol

from psycopg.rows import TupleRow


class StatementResult(Protocol):
    async def fetchone(self) -> TupleRow | None: ...


class StatementExecutor(Protocol):
    async def execute(self, query: bytes, parameters: Mapping[str, Any], /, *, binary: bool = False) -> StatementResult:
        """Run a statement in the connection's current transaction, if it has one."""
        ...
