"""Who waits for a database that is long gone is told so soon, and waits as before once it was back."""

from __future__ import annotations

from typing import cast

from psycopg_pool import ConnectionPool

from dataplane.metadata.database.timeout_connection import HOPELESS_AFTER, HOPELESS_WAIT_SECONDS, Patience


class Pool:
    timeout = 10.0
    checks = 0

    def check(self) -> None:
        self.checks += 1


def test_patience_ends_and_begins_anew() -> None:
    patience, pool = Patience(), Pool()
    for _ in range(2):
        patience.regain()
        assert pool.timeout == 10
        for _ in range(HOPELESS_AFTER - 1):
            patience.lose(cast("ConnectionPool", pool))
            assert pool.timeout == 10, "it may only restart"
        for _ in range(2):
            patience.lose(cast("ConnectionPool", pool))
            assert pool.timeout == HOPELESS_WAIT_SECONDS
    assert pool.checks == 2 * (HOPELESS_AFTER + 1)
