"""No commit to the embedded PostgreSQL goes unnoticed, also where its log goes on in another file."""

from __future__ import annotations

from pathlib import Path

import psycopg
import pytest

from anvil_durability.databases.postgres import EmbeddedPostgres
from anvil_durability.databases.wal_activity import WalActivity
from tests.support.waiting import wait_until


@pytest.mark.slow
def test_every_commit_is_detected_across_wal_switches(tmp_path: Path) -> None:
    server = EmbeddedPostgres(tmp_path / "pg", settings={"shared_buffers": "16MB"})
    server.start()
    try:
        log = WalActivity(tmp_path / "pg")
        with psycopg.connect(server.url("postgres"), autocommit=True) as connection:
            connection.execute("CREATE TABLE counted (value int)")
            for value in range(12):
                if value % 3 == 2:
                    connection.execute("SELECT pg_switch_wal()")
                wait_until(log.is_untouched, "the log is at rest")
                assert log.is_untouched()
                connection.execute("INSERT INTO counted VALUES (%s)", [value])
                assert not log.is_untouched()
    finally:
        server.stop()
