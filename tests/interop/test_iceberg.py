"""Unmodified query engines against the Iceberg catalog."""

from __future__ import annotations

from pathlib import Path

import pytest

from control.object_access.table_snippets import connection_snippets
from tests.support.manual.blocks import code_blocks
from tests.support.node_process import read_credentials
from tests.support.programs.clients import Clients


def test_pyiceberg_and_duckdb_read_what_the_other_wrote(clients: Clients, bucket: str) -> None:
    assert clients.program("iceberg_program", "share", bucket).splitlines()[-1] == "done"


@pytest.mark.long
def test_the_programs_of_the_manual_and_the_console_run(clients: Clients, bucket: str, tmp_path: Path) -> None:
    def run(text: str) -> str:
        (tmp_path / "example.py").write_text(text)
        return clients.program("iceberg_program", "example", tmp_path / "example.py")

    manual = "".join(code_blocks("use/iceberg.md", "python"))
    assert "(165,)" in run(manual.replace('"lake"', repr(bucket)).replace("'lake'", repr(bucket)))
    known = read_credentials(clients.credentials_file)
    python, sql = (each.text for each in connection_snippets(known["AWS_ENDPOINT_URL"], bucket))
    assert "sales" in run(python)
    sql = sql.replace("ACCESS_KEY", known["AWS_ACCESS_KEY_ID"]).replace("SECRET_KEY", known["AWS_SECRET_ACCESS_KEY"])
    assert "orders" in run(f"import duckdb; print(duckdb.execute({sql!r}).fetchall())")
