"""The transactions of backups and migrations outlast the database's timeouts, but not their own machine."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from anvil_durability.backup.rows.snapshot import consistent_snapshot
from anvil_durability.backup.rows.tables import tables_of
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_durability.databases.migrate import migration_lock
from anvil_durability.databases.postgres import GLOBAL_DATABASE
from tests.support.cluster.namespace import Namespace
from tests.support.cluster.network import why_not_isolated
from tests.support.postgres import Databases
from tests.support.programs.server_pair import server_pair
from tests.support.waiting import wait_until


def test_a_backup_outlasts_the_limit_on_transactions(databases: Databases) -> None:
    urls = {GLOBAL_ALIAS: databases.global_url, REGIONAL_ALIAS: databases.regional_url}
    backups = "SELECT now() - xact_start > '4s' FROM pg_stat_activity WHERE pid = %s"
    with psycopg.connect(databases.regional_url, autocommit=True) as observer:
        observer.execute(f"ALTER DATABASE {observer.info.dbname} SET transaction_timeout = '3s'")
        with consistent_snapshot(urls, {alias: tables_of(alias) for alias in urls}) as snapshot:
            backup = snapshot.connections[REGIONAL_ALIAS]
            pid = backup.info.backend_pid
            wait_until(lambda: observer.execute(backups, [pid]).fetchone() != (False,), "the limit has passed")
            assert backup.execute("SELECT count(*) FROM object_version").fetchone() == (0,)


def all_data_is_acknowledged() -> bool:
    """Until then, the kernel retransmits instead of probing."""
    rows = map(str.split, Path("/proc/thread-self/net/tcp").read_text().splitlines()[1:])
    return all(row[4].startswith("00000000:") for row in rows)


@pytest.mark.long
@pytest.mark.skipif(bool(why_not_isolated()), reason=why_not_isolated())
def test_a_vanished_machine_loses_the_migration_lock() -> None:
    with (
        closing(Namespace()) as network,
        network.entered(),
        TemporaryDirectory(prefix="anvil-pair-") as directory,
        server_pair(Path(directory), synchronous=False) as pair,
        psycopg.connect(pair.primary.local_url(GLOBAL_DATABASE), autocommit=True) as observer,
    ):

        def is_locked() -> bool:
            return observer.execute("SELECT FROM pg_locks WHERE locktype = 'advisory'").rowcount > 0

        over_tcp = make_conninfo(pair.url(GLOBAL_DATABASE), host="127.0.0.1", port=pair.primary.port)
        with pytest.raises(psycopg.OperationalError), migration_lock(over_tcp):
            assert is_locked()
            wait_until(all_data_is_acknowledged, "the connection is idle")
            network.run("ip", "link", "set", "lo", "down")
            try:
                wait_until(lambda: not is_locked(), "the database releases the lock")
            finally:
                network.run("ip", "link", "set", "lo", "up")
