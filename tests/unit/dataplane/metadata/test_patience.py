"""Who waits for a database that is long gone is told so soon, and waits as before once it was back."""

from __future__ import annotations

from typing import cast

from psycopg_pool import ConnectionPool

from dataplane.metadata.database.timeout_connection import OUTAGE_THRESHOLD, OUTAGE_WAIT_SECONDS, PoolWaitPolicy


class Pool:
    timeout = 10.0
    checks = 0

    def check(self) -> None:
        self.checks += 1


def test_patience_ends_and_begins_anew() -> None:
    patience, pool = PoolWaitPolicy(), Pool()
    for _ in range(2):
        patience.restore_timeout()
        assert pool.timeout == 10
        for _ in range(OUTAGE_THRESHOLD - 1):
            patience.on_reconnect_failed(cast("ConnectionPool", pool))
            assert pool.timeout == 10, "it may only restart"
        for _ in range(2):
            patience.on_reconnect_failed(cast("ConnectionPool", pool))
            assert pool.timeout == OUTAGE_WAIT_SECONDS
    assert pool.checks == 2 * (OUTAGE_THRESHOLD + 1)
