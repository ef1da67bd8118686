"""The SQL files beside the code define exactly the functions and triggers that the migrations install."""

from __future__ import annotations

import psycopg
import pytest

from dataplane.metadata import versions
from tests.support.node_process import ROOT
from tests.support.postgres import Databases

OWN_FUNCTIONS = """
    FROM pg_proc WHERE pronamespace = 'public'::regnamespace
        AND oid NOT IN (SELECT objid FROM pg_depend WHERE deptype = 'e')
"""
DEFINITIONS = f"""
    SELECT pg_get_functiondef(oid) {OWN_FUNCTIONS}
    UNION ALL SELECT pg_get_triggerdef(oid) FROM pg_trigger WHERE NOT tgisinternal
"""


def definitions(connection: psycopg.Connection) -> set[str]:
    return {" ".join(text.split()) for (text,) in connection.execute(DEFINITIONS)}


@pytest.mark.parametrize("package", ["control", "dataplane"])
def test_the_migrated_schema_equals_the_sources(module_databases: Databases, package: str) -> None:
    url = module_databases.global_url if package == "control" else module_databases.regional_url
    with psycopg.connect(url) as connection, connection.transaction(force_rollback=True):
        migrated = definitions(connection)
        for (function,) in connection.execute(f"SELECT oid::regprocedure::text {OWN_FUNCTIONS}").fetchall():
            connection.execute(f"DROP FUNCTION {function} CASCADE")
        assert migrated and not definitions(connection)
        for path in (ROOT / package).rglob("*.sql"):
            connection.execute(path.read_text())
        assert definitions(connection) == migrated


def test_the_package_describes_every_trigger_on_versions(regional_url: str) -> None:
    with psycopg.connect(regional_url) as connection:
        triggers = connection.execute("SELECT tgname FROM pg_trigger WHERE tgrelid = 'object_version'::regclass")
        assert [name for (name,) in triggers if f"`{name}`" not in versions.__doc__] == []
