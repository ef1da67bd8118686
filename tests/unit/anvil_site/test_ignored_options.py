"""What is set in vain is told, with what to do instead."""

from __future__ import annotations

from anvil_site.configuration.ignored_options import ignored_option_warnings
from anvil_site.configuration.minio_variables import SERVER_MODE_VARIABLE
from anvil_site.configuration.option_sources import load_options

GIVEN = {
    "GLOBAL_DATABASE_URL": "postgresql://anvil:pw@db/global",
    "REGIONAL_DATABASE_URL": "postgresql://anvil:pw@db/regional",
    "JWT_SECRET": "0123456789abcdefghij",
    "ANVIL_SECRET_ENCRYPTION_KEY": "0123456789abcdef" * 4,
    "STORAGE_PATH": "/srv/anvil",
}


def told(environ: dict[str, str]) -> list[str]:
    options = load_options(environ)
    return ignored_option_warnings(environ, options, embedded=options.embedded_database)


def test_nothing_is_said_of_what_works() -> None:
    assert told(GIVEN) == []


def test_a_single_database_url_is_not_taken_silently() -> None:
    alone = {"STORAGE_PATH": "/srv/anvil", "DATABASE_URL": "postgres://u:hunter2@db/app"}
    [line] = told(alone)
    assert line.startswith("DATABASE_URL is ignored: this node runs its own PostgreSQL.")
    assert "GLOBAL_DATABASE_URL and REGIONAL_DATABASE_URL" in line
    assert "hunter2" not in line
    [line] = told(GIVEN | {"DATABASE_URL": "postgres://db/app"})
    assert "uses the databases of its own options" in line


def test_anvil_server_does_not_ask_for_the_database_of_an_application() -> None:
    assert told({"STORAGE_PATH": "/srv/anvil", "DATABASE_URL": "postgres://db/app", SERVER_MODE_VARIABLE: "1"}) == []


def test_a_removed_option_is_reported() -> None:
    [line] = told(GIVEN | {"ENCRYPT_IN_CHUNKS": "false"})
    assert line.startswith("ENCRYPT_IN_CHUNKS is ignored")
