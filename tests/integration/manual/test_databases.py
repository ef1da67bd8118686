"""The pages about an external PostgreSQL server: configuration, moving to it, and regions."""

from __future__ import annotations

import secrets
import shutil
import urllib.parse
from datetime import UTC, datetime

import pytest
from botocore.exceptions import BotoCoreError, ClientError

from anvil_durability.databases.postgres import REGIONAL_DATABASE, EmbeddedPostgres
from dataplane.metadata.journal.journal import PARTITIONS, RETENTION
from dataplane.metadata.journal.journal_periods import parse_period, width_for
from tests.support.manual.blocks import shell_block
from tests.support.manual.deployment import (
    PHOTO_KEY,
    SERVER_KEY,
    create_first_app,
    database_host,
    empty_databases,
    has_photo,
    upload_photo,
    use_databases,
)
from tests.support.manual.machine import Machine, temporary_machine
from tests.support.metadata import rows
from tests.support.node_process import give_database
from tests.support.postgres import Cluster, Databases
from tests.support.s3_node import App
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]


def test_configure_and_rotate_the_server_key(machine: Machine, postgres_cluster: Cluster) -> None:
    use_databases(machine, empty_databases(postgres_cluster, "configured"))
    with machine.serve():
        app = create_first_app(machine)
        upload_photo(app)
    keys = {"<new>": secrets.token_hex(32), "<old>": SERVER_KEY}
    machine.configure(shell_block("security/keys.md", "PREVIOUS_KEYS=", keys))
    with machine.serve():
        assert has_photo(machine, app)


def has_initial_partitions(url: str) -> bool:
    """Return whether a new node has yet to drop partitions of its journal, which would interrupt `pg_dump`."""
    periods = [period for name, _ in rows(url, PARTITIONS.decode()) if (period := parse_period(name))]
    return any(period.begin > datetime.now(UTC) and period.width != width_for(RETENTION) for period in periods)


def test_move_from_the_embedded_database(machine: Machine, postgres_cluster: Cluster) -> None:
    """Restart with the URLs for failover, of which only the second server is running."""
    store, host = machine.root / "var/lib/anvil", database_host(postgres_cluster)
    give_database(store)
    empty_databases(postgres_cluster, "moved")
    machine.configure(STORAGE_PATH=store)
    with machine.serve():
        app = machine.app("var/lib/anvil")
        upload_photo(app)
        regional = EmbeddedPostgres(store / "postgres").url(REGIONAL_DATABASE)
        wait_until(lambda: not has_initial_partitions(regional), "the journal is set up")
        machine.run(shell_block("deploy/own-postgresql.md", "pg_dump", {"db.example.com/anvil_": f"{host}/moved_"}))
    shutil.copytree(store / "secrets", machine.root / "etc/anvil")
    for name in ("postgres", "secrets"):
        shutil.rmtree(store / name)
    stopped = urllib.parse.quote(str(machine.root), safe="")
    servers = {"db1:5432,db2:5432/anvil_": f"{stopped}:5432,{host}:5432/moved_"}
    machine.configure(shell_block("deploy/own-postgresql.md", "target_session_attrs", servers))
    machine.configure(shell_block("deploy/own-postgresql.md", "JWT_SECRET_FILE="))
    with machine.serve():
        assert has_photo(machine, app)


def test_add_and_retire_a_region(machine: Machine, databases: Databases, postgres_cluster: Cluster) -> None:
    use_databases(machine, databases)
    with machine.serve(), temporary_machine() as europe:
        app = create_first_app(machine)
        use_databases(europe, databases)
        addresses = {
            "postgresql://.../control": databases.global_url,
            "postgresql://.../europe": postgres_cluster.create("manual_europe"),
            "https://s3.eu.example.com": europe.url,
        }
        europe.configure(shell_block("deploy/regions.md", "REGION=europe", addresses))
        with europe.serve():
            upload_photo(App(europe.url, "europe", app.access_key, app.secret_key))
            wait_until(lambda: app.raw("GET", f"/photos/{PHOTO_KEY}").status == 200, "the first region forwards")

        retire = shell_block("deploy/regions.md", "--name europe\n")
        with europe.serve() as node:
            in_europe = App(europe.url, "europe", app.access_key, app.secret_key)
            assert "still has buckets (1)" in europe.run(retire, status=1)
            in_europe.s3().delete_object(Bucket="photos", Key=PHOTO_KEY)
            in_europe.s3().delete_bucket(Bucket="photos")
            in_europe.client("s3vectors").create_vector_bucket(vectorBucketName="media")
            assert "still has vector buckets (1)" in europe.run(retire, status=1)
            in_europe.client("s3vectors").delete_vector_bucket(vectorBucketName="media")
            europe.run(retire)
            with pytest.raises((ClientError, BotoCoreError)):
                in_europe.client("s3vectors").create_vector_bucket(vectorBucketName="late")
            assert node.process.wait(200) == 0
        assert "The region 'europe' was deleted" in europe.run("anvil serve", status=1)
        assert "europe" not in machine.run("anvil cluster status")
