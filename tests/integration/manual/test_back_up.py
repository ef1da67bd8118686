"""docs/operate/back-up.md. tests/faults/test_restore.py runs the blocks with pg_dump and pg_restore."""

from __future__ import annotations

import re
from dataclasses import replace

import psycopg
import pytest

from tests.support.manual.blocks import inline_command, shell_block
from tests.support.manual.deployment import PHOTO_KEY, create_first_app, has_photo, upload_photo, use_databases
from tests.support.manual.machine import Machine
from tests.support.postgres import Cluster, Databases
from tests.support.s3_node import App

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]


def restore_one_bucket(machine: Machine, app: App, day: str) -> None:
    commands = shell_block("operate/back-up.md", "--into photos-old", {"2026-12-30": day}).splitlines()
    s3 = app.s3()
    s3.create_bucket(Bucket="photos-old")
    for command in commands:
        bucket = "photos-old" if "--into" in command else "photos"
        s3.delete_object(Bucket=bucket, Key=PHOTO_KEY)
        machine.run(command)
        assert has_photo(machine, app, bucket)


def test_back_up_and_restore(machine: Machine, databases: Databases, postgres_cluster: Cluster) -> None:
    use_databases(machine, databases)
    with machine.serve():
        app = create_first_app(machine)
        upload_photo(app)
        created, listed, verified, _ = machine.run_lines(shell_block("operate/back-up.md", "backup create /mnt"))
        backup_id = re.findall(r"\d{8}T\d{6}", created)[0]
        assert backup_id in listed
        assert backup_id in verified
        machine.repeat("anvil backup list /mnt/backups", until=r"(?ms)^\d{8}T.*^\d{8}T")  # The schedule's first backup.
        restore_one_bucket(machine, app, f"{backup_id[:4]}-{backup_id[4:6]}-{backup_id[6:8]}")

    with psycopg.connect(databases.global_url) as control:  # Otherwise a new node waits to see whether this one runs.
        control.execute("UPDATE control_store SET last_seen_at = now() - interval '2 minutes'")

    # The block shows alternatives, so each line gets new drives and databases.
    alternatives = shell_block("operate/back-up.md", "--region-only", {"20261231T12": backup_id[:11]})
    for number, command in enumerate(alternatives.splitlines()):
        with postgres_cluster.databases() as new:
            use_databases(machine, replace(new, global_url=databases.global_url) if "--region-only" in command else new)
            machine.configure(STORAGE_PATH=f"/mnt/new{number}")
            with machine.serve():
                machine.run(command)
                machine.run(inline_command("operate/back-up.md", "anvil smoke"))
                machine.run(inline_command("operate/back-up.md", "anvil verify"))
                assert has_photo(machine, app)
