"""Creates the tables of a new database from a dump, which is ten times faster than running every migration.

`make schema` generates the dumps from the migrations. A dump lists the migrations that it contains, so any later ones
are applied afterwards in the usual way.

Shipping a data directory would also save `initdb`, but its files depend on the platform, and every installation would
have the same system identifier.
"""

from __future__ import annotations

from pathlib import Path

from anvil_durability.databases.binaries import MAJOR_VERSION
from dataplane.metadata.database.failover_connection import FailoverConnection

_IS_LOADABLE = """
    SELECT current_setting('server_version_num')::int / 10000 = %s
        AND current_setting('is_superuser')::bool
        AND current_schema() = 'public'
        AND EXISTS (SELECT FROM pg_available_extensions WHERE name = 'vector' AND installed_version IS NULL)
        AND NOT EXISTS (
            SELECT FROM pg_depend WHERE refclassid = 'pg_namespace'::regclass AND refobjid = to_regnamespace('public')
        )
"""


def dump_path(alias: str) -> Path:
    return Path(__file__).with_name(f"{alias}.sql")


def load_initial_schema(url: str, alias: str) -> None:
    """Load the dump of the database `alias` in one transaction.

    Do nothing unless the database is empty and its server matches the embedded one, which produced the dump.
    """
    with FailoverConnection.connect(url, prepare_threshold=None) as connection:
        if connection.execute(_IS_LOADABLE, [MAJOR_VERSION]).fetchone() == (True,):
            connection.execute(dump_path(alias).read_bytes())
