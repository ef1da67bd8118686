"""Short, fixed sequences of the model test. `make proof NAME=model` draws new ones."""

from __future__ import annotations

import random
from pathlib import Path

import pytest

from tests.model.driver import run
from tests.model.steps import with_clients
from tests.support.crashes.volatile_drive import why_not_volatile

pytestmark = pytest.mark.timeout(1800)


@pytest.mark.parametrize(
    ("file_system", "names"),
    [
        ("xfs", "back_up pack move_to_tier replicate lose_power"),
        pytest.param("ext4", "back_up pack lose_data back_up restore repair_from_backups", marks=pytest.mark.long),
        pytest.param("ext4", "take_snapshot pack move_to_tier recover", marks=pytest.mark.long),
    ],
    ids=["power_loss", "lost_data", "recovery"],
)
def test_the_node_equals_the_model(tmp_path: Path, file_system: str, names: str) -> None:
    if reason := why_not_volatile(tmp_path):
        pytest.skip(reason)
    run(tmp_path, file_system, with_clients(names.split(), random.Random(1)))
