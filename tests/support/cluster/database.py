"""Runs the PostgreSQL server for a cluster's global and regional databases on a separate simulated host.

The server does not use fsync, because its data is discarded after the test. The nodes still do.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE, EmbeddedPostgres, create_databases
from tests.support.cluster.network import Host
from tests.support.node_process import give_database
from tests.support.postgres import TEST_SETTINGS, Databases
from tests.support.programs.pgbouncer import pgbouncer

PORT = 5432
_ACCESS = "local all all trust\nhost all all samenet trust\n"
"""Whoever is on the network of the test is part of it."""


@contextmanager
def shared_databases(directory: Path, host: Host, *, pooled: bool, migrated: bool = False) -> Iterator[Databases]:
    """Two empty databases. They are reached over the network where the hosts have one of their own.

    `pooled`: through a PgBouncer that pools by transaction, on the same host.
    `migrated`: with the tables already there, which saves the first node the migrations.
    """
    directory.mkdir(parents=True)
    access = directory / "access.conf"
    access.write_text(_ACCESS)
    access.chmod(0o644)
    settings = {**TEST_SETTINGS, "hba_file": str(access)}
    if host.namespace is not None:
        settings["listen_addresses"] = host.address
    if migrated:
        give_database(directory)
        (directory / "postgres").rename(directory / "server")
    server = EmbeddedPostgres(directory / "server", settings=settings)
    with host.entered():
        server.start()
    try:
        create_databases(server.url("postgres"))
        urls = [server.url(GLOBAL_DATABASE), server.url(REGIONAL_DATABASE)]
        if host.namespace is not None:
            urls = [f"postgresql://anvil@{host.address}:{PORT}/{name}" for name in (GLOBAL_DATABASE, REGIONAL_DATABASE)]
        with ExitStack() as stack:
            if pooled:
                with host.entered():
                    pooler = pgbouncer(directory / "pgbouncer", urls[0], address=host.address)
                    urls = list(map(stack.enter_context(pooler), urls))
            yield Databases(*urls)
    finally:
        server.stop()
