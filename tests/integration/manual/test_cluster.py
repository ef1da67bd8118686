"""Set up a cluster, change its nodes and recover its databases. The nodes reach each other over loopback."""

from __future__ import annotations

import re
import secrets
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from tests.support.manual.blocks import inline_command, shell_block, split_transcript
from tests.support.manual.deployment import (
    PHOTO,
    create_first_app,
    empty_databases,
    has_photo,
    upload_photo,
    use_databases,
)
from tests.support.manual.machine import Machine, temporary_machine
from tests.support.postgres import Cluster, Databases
from tests.support.snapshots import block_snapshots, database_options, object_files, wait_for_snapshot

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]


@pytest.fixture
def machines(databases: Databases) -> Iterator[list[Machine]]:
    """Four configured machines with one store each. Their nodes are not started."""
    secret = secrets.token_hex(32)
    with ExitStack() as stack:
        created = [stack.enter_context(temporary_machine()) for _ in range(4)]
        for number, machine in enumerate(created, 1):
            use_databases(machine, databases)
            values = {
                "...": secret,
                "/dns4/anvil2/udp/7443": f"/ip4/127.0.0.1/udp/{machine.cluster_port}",
                "rack-1": f"rack-{number}",
            }
            machine.configure(
                shell_block("deploy/own-postgresql.md", "CLUSTER_SECRET=", values), STORAGE_PATH="/mnt/d1"
            )
        yield created


def test_add_and_remove_a_node(machines: list[Machine]) -> None:
    first, second, third, added = machines
    status = shell_block("operate/nodes.md", "anvil cluster status")
    with first.serve(), second.serve(), third.serve() as leaving:
        [node_id] = re.findall(r"is ready, node (\w+)", leaving.output)
        app = create_first_app(first)
        first.repeat(status)
        upload_photo(app)
        drain, show, remove = shell_block("operate/nodes.md", "nodes drain", {"anvil3": node_id}).splitlines()
        assert "Add a node" in first.run(drain, status=2)
        with added.serve():
            first.repeat(status, until="rack-4")
            assert "draining" in first.run(drain)
            first.repeat(show, until=r"\bdrained\b")
            assert "removed" in first.run(remove)
            leaving.interrupt()
            first.repeat(status)
            assert has_photo(added, app)


def check_transcript(machine: Machine, block: str, status: int) -> None:
    """Run a transcript's command. Each line must appear in the output, up to its first number or abbreviation."""
    command, shown = split_transcript(block)
    output = machine.run(command, status=status)
    for line in shown.splitlines():
        assert " ".join(re.split(r"\w*\d|\.\.\.", line)[0].split()) in output


def test_recover(machines: list[Machine], databases: Databases, postgres_cluster: Cluster) -> None:
    first, second = machines[:2]
    for machine in (first, second):
        machine.configure(
            METADATA_SNAPSHOT_INTERVAL_SECONDS=5, METADATA_SNAPSHOT_TIME_PERCENT=100, DELETE_GRACE_SECONDS=0
        )
    with first.serve(), second.serve():
        app = create_first_app(first)
        first.repeat("anvil cluster status")
        upload_photo(app)
        s3, stores = app.s3(), [machine.root / "mnt/d1" for machine in (first, second)]
        kept = object_files(stores)
        s3.create_bucket(Bucket="data")
        s3.put_object(Bucket="data", Key="deleted-later", Body=PHOTO)
        wait_for_snapshot(databases)
        block_snapshots(databases)
        s3.delete_object(Bucket="data", Key="deleted-later")
        for file in object_files(stores) - kept:  # As on nearly full drives, which hold nothing for the snapshots.
            file.unlink()
        s3.put_object(Bucket="data", Key="written-later", Body=PHOTO)

    new = empty_databases(postgres_cluster, "recovered")
    for machine in (first, second):
        machine.configure(**database_options(new))
    check_transcript(first, shell_block("operate/recover.md", "recover --list"), status=0)
    check_transcript(first, shell_block("operate/recover.md", "is not finished"), status=3)
    check_transcript(second, shell_block("operate/recover.md", "Restoring the snapshot"), status=4)
    with first.serve(), second.serve():
        first.run(inline_command("operate/recover.md", "anvil smoke"))
        assert "deleted-later" in first.run(inline_command("operate/recover.md", "anvil verify"), status=1)
        assert has_photo(second, app)
