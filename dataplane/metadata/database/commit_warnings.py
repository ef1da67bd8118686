"""Detects commits that PostgreSQL reports as successful although no synchronous standby has confirmed them."""

from __future__ import annotations

from typing import Any

import psycopg
from psycopg.errors import Diagnostic


class UnconfirmedCommit(psycopg.OperationalError):
    """A transaction is committed on the primary only, so a failover may lose it."""


class CommitWarnings:
    """Watches a connection for the warning that is the only sign of a cancelled wait for the standbys."""

    def __init__(self, connection: psycopg.BaseConnection[Any]) -> None:
        self._received = False
        connection.add_notice_handler(self._receive)

    def _receive(self, notice: Diagnostic) -> None:
        # Unlike the message, these fields do not depend on the server's language.
        if notice.source_function == "SyncRepWaitForLSN" and notice.severity_nonlocalized == "WARNING":
            self._received = True

    def check(self) -> None:
        """Raise `UnconfirmedCommit` if the warning has arrived since the last call."""
        if self._received:
            self._received = False
            raise UnconfirmedCommit("the wait for a synchronous standby was cancelled, so the commit may be lost")
