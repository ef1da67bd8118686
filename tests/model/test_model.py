"""Short, fixed sequences of the model test. `make proof NAME=model` draws new ones."""

from __future__ import annotations

import random
from pathlib import Path

import pytest

from tests.faults.kill_cases import PACK_POINTS
from tests.model.crash_steps import survive_power_loss
from tests.model.driver import delete_everything, new_world, run
from tests.model.steps import with_clients
from tests.support.crashes.volatile_drive import why_not_volatile

pytestmark = pytest.mark.timeout(1800)


@pytest.fixture(autouse=True)
def needs_volatile_drives(tmp_path: Path) -> None:
    if reason := why_not_volatile(tmp_path):
        pytest.skip(reason)


@pytest.mark.parametrize(
    ("file_system", "names"),
    [
        ("xfs", "back_up pack move_to_tier replicate lose_power"),
        pytest.param("ext4", "back_up pack lose_data back_up restore repair_from_backups", marks=pytest.mark.long),
        pytest.param("ext4", "take_snapshot pack move_to_tier recover", marks=pytest.mark.long),
        pytest.param("ext4", "pack move_to_tier rotate_key export_backup export_drives", marks=pytest.mark.long),
        pytest.param("ext4", "mount_late crowd_drives run_out_of_space", marks=pytest.mark.long),
        pytest.param("ext4", "restore_global_database restore_regional_database", marks=pytest.mark.long),
    ],
    ids=["power_loss", "lost_data", "recovery", "export", "drives", "dumps"],
)
def test_the_node_equals_the_model(tmp_path: Path, file_system: str, names: str) -> None:
    run(tmp_path, file_system, with_clients(names.split(), random.Random(1)))


@pytest.mark.long
def test_packing_survives_a_power_loss_at_each_step(tmp_path: Path, seed: str) -> None:
    with new_world(tmp_path, "ext4") as world:
        for point in PACK_POINTS:
            survive_power_loss(world, point, seed)
        delete_everything(world)
