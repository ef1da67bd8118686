"""The power fails while the database is upgraded or handed to Patroni: `make proof NAME=power-loss`.

A deployment passes these fail points once, so the model's node cannot reach them again and again.
"""

from __future__ import annotations

import signal
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from anvil_durability.databases.binaries import MAJOR_VERSION, OPTION, find_old_binaries
from tests.cluster.test_database_lifecycle import Cluster, eventually
from tests.faults.kill_cases import REPLICATION_POINTS, UPGRADE_POINTS
from tests.support.crashes.crashable_drive import FILE_SYSTEMS
from tests.support.crashes.drive_load import DriveLoad
from tests.support.crashes.drive_node import destroy, drive_node
from tests.support.crashes.volatile_drive import VolatileDrive, why_not_volatile
from tests.support.metadata import rows
from tests.support.node_process import READY_SECONDS, is_alive
from tests.support.process_tree import freeze_family, signal_all
from tests.support.waiting import wait_until
from tests.upgrade.test_major_version import launch, run

pytestmark = pytest.mark.timeout(1800)


@pytest.fixture(params=FILE_SYSTEMS)
def drive(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[VolatileDrive]:
    """The drive that holds all stores of the node."""
    if reason := why_not_volatile(tmp_path):
        pytest.fail(f"This proof cannot run here: {reason}.")
    drive = VolatileDrive(tmp_path, "node1", request.param)
    try:
        yield drive
    finally:
        drive.remove()


def trap(drive: VolatileDrive, point: str) -> dict[str, str]:
    """Return the variable that makes a process stop at the fail point."""
    file = drive.path.with_name("trap")
    file.touch()
    return {"ANVIL_FAILPOINTS": f"{point}=stop:{file}"}


def cut_power_at_trap(drive: VolatileDrive, process: subprocess.Popen[Any] | None) -> None:
    assert process is not None

    def is_trapped() -> bool:
        assert process.poll() is None, "The process has ended before its fail point."
        return not drive.path.with_name("trap").exists()

    wait_until(is_trapped, "the process reaches its fail point", READY_SECONDS)
    family = freeze_family(process.pid)
    drive.cut()
    signal_all(family, signal.SIGKILL)
    process.communicate()
    wait_until(lambda: not any(map(is_alive, family)), "all processes have ended")
    drive.unmount()
    drive.mount()


def test_an_upgrade_loses_nothing(drive: VolatileDrive) -> None:
    old = {OPTION: str(find_old_binaries(16, None))}
    with drive_node(drive.path, 3) as node:
        node.start(**old)
        load = DriveLoad(node.app)
        for point in UPGRADE_POINTS[:2]:  # Until the upgrade has committed, the old version must still run.
            load.write_some()
            node.stop()
            cut_power_at_trap(drive, launch(node, **trap(drive, point)))
            node.start(**old)
            load.check()
        load.write_some()
        node.wait_mirrored(1)
        node.stop()
        for point in UPGRADE_POINTS[2:]:
            cut_power_at_trap(drive, launch(node, **trap(drive, point)))
        run(node, 0)

        drive.cut()  # What the command has reported as done must be durable, including the new mirror.
        drive.unmount()
        drive.mount()
        destroy(node.primary)
        node.start()
        assert rows(node.databases.regional_url, "SHOW server_version")[0][0].startswith(f"{MAJOR_VERSION}.")
        load.check()


def test_the_handover_to_patroni_loses_nothing(drive: VolatileDrive, tmp_path: Path) -> None:
    cluster = Cluster(tmp_path)
    first, second = cluster.nodes[:2]
    with ExitStack() as stack:
        stack.callback(first.kill)
        stack.callback(second.kill)
        first.environment |= trap(drive, REPLICATION_POINTS[0])
        cluster.initialize()
        cluster.check(first, 1 << 20)
        cluster.join(second)
        cut_power_at_trap(drive, first.process)
        first.environment |= trap(drive, REPLICATION_POINTS[1])
        first.start("serve")
        cut_power_at_trap(drive, first.process)
        first.start("serve")
        second.wait_until_ready()
        eventually(lambda: any(each.is_synchronous for each in first.status.members), "the standby confirms commits")
        cluster.check(second)
