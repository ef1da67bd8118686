"""`make schema`: runs every migration on a temporary server and dumps the result."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from anvil_durability.databases.binaries import find_binaries
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_durability.databases.initial_schema import dump_path
from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE, EmbeddedPostgres, create_databases

_HEADER = "-- Generated from the migrations by `make schema`. Do not edit.\nSET LOCAL check_function_bodies = false;\n"
_DUMP_FLAGS = ("--no-owner", "--no-privileges", "--no-comments", "--rows-per-insert=1000", "-T", "journal_2*")
_SESSION_LINES = re.compile(
    r"^(--.*|\\(un)?restrict .*|SET \w+ = .*;|SELECT pg_catalog\.set_config.*|)\n", re.MULTILINE
)
_TIMESTAMP = re.compile(r"'2\d{3}-\d\d-\d\d [\d:.]+\+00'(?!::)")
_JOURNAL_PARTITIONS = """\
DO $$ DECLARE day date; BEGIN
    FOR ahead IN 0..3 LOOP
        day := (now() AT TIME ZONE 'UTC')::date + ahead;
        EXECUTE format(
            'CREATE TABLE %I PARTITION OF journal FOR VALUES FROM (%L) TO (%L)',
            'journal_' || to_char(day, 'YYYYMMDD'), day || ' 00:00:00+00', (day + 1) || ' 00:00:00+00'
        );
    END LOOP;
END $$;
"""
"""The journal's first partitions depend on the date, so they are created when the dump is loaded."""


def run_migrations(urls: dict[str, str]) -> None:
    """Migrate the databases in `urls`, keyed by alias, with Django's own command."""
    environ = os.environ | {
        "DJANGO_SETTINGS_MODULE": "anvil_site.settings",
        "GLOBAL_DATABASE_URL": urls[GLOBAL_ALIAS],
        "REGIONAL_DATABASE_URL": urls[REGIONAL_ALIAS],
        "PYTHONHASHSEED": "0",  # Django numbers the content types in the order of a set.
    }
    for alias, apps in ((GLOBAL_ALIAS, []), (REGIONAL_ALIAS, ["metadata"])):
        command = [sys.executable, "-m", "django", "migrate", *apps, f"--database={alias}", "--skip-checks", "-v0"]
        subprocess.run(command, env=environ, check=True)  # noqa: S603 - our own interpreter


def dump(url: str, alias: str) -> str:
    """Return SQL that recreates a newly migrated database. The text does not depend on the time of the migration."""
    text = subprocess.check_output([find_binaries() / "pg_dump", *_DUMP_FLAGS, url], text=True)  # noqa: S603
    statements = _TIMESTAMP.sub("now()", _SESSION_LINES.sub("", text))
    return _HEADER + statements + (_JOURNAL_PARTITIONS if alias == REGIONAL_ALIAS else "")


def main() -> None:
    with tempfile.TemporaryDirectory(prefix="anvil-schema-") as directory:
        server = EmbeddedPostgres(Path(directory), settings={"fsync": "off"})
        server.start()
        try:
            create_databases(server.url("postgres"))
            urls = {GLOBAL_ALIAS: server.url(GLOBAL_DATABASE), REGIONAL_ALIAS: server.url(REGIONAL_DATABASE)}
            run_migrations(urls)
            for alias, url in urls.items():
                dump_path(alias).write_text(dump(url, alias))
        finally:
            server.stop()


if __name__ == "__main__":
    main()
