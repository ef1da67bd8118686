"""A node reports a damaged page that keeps vacuum from freezing rows, long before PostgreSQL stops writes."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

import psycopg
import pytest

from anvil_durability.databases.postgres import EmbeddedPostgres
from control.services.topology import database_health
from tests.support.waiting import wait_until


def test_a_page_that_vacuum_cannot_read_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(database_health, "MAX_AGE", 100)
    server = EmbeddedPostgres(tmp_path, settings={"shared_buffers": "16MB", "fsync": "off"})

    def problems_after(*statements: bytes) -> str:
        with psycopg.connect(server.url("postgres"), autocommit=True) as connection:
            wrapper = SimpleNamespace(cursor=connection.cursor, settings_dict={"HOST": ""})
            monkeypatch.setattr(database_health, "connections", {"default": wrapper, "regional": wrapper})
            for statement in statements:
                connection.execute(statement)
            return " ".join(database_health.measure().problems)

    server.start()
    try:
        assert problems_after(b"CREATE TABLE damaged AS SELECT 1") == ""
        server.stop()
        with next(tmp_path.glob("data/base/*/16384")).open("r+b") as table:  # This is the first OID for users.
            table.seek(4096)
            table.write(b"damage")
        server.start()
        with pytest.raises(psycopg.errors.DataCorrupted):
            problems_after(b"VACUUM (FREEZE) damaged")
        wait_until(lambda: "damaged page" in problems_after(), "the failure is counted")
        assert "transactions, and stops all writes" in problems_after(*[b"SELECT pg_current_xact_id()"] * 100)
    finally:
        server.stop()
