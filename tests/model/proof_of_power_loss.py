"""A node loses its power at each of its fail points, with torn writes: `make proof NAME=power-loss`.

The cases of a file system share one node, so that each also meets what the earlier ones have left behind. With
`EACH_POINT=once`, the file systems take turns with the points instead of each having all of them.
"""

from __future__ import annotations

import os
from collections.abc import Iterator

import pytest

from tests.model.crash_steps import POINTS, survive_power_loss
from tests.model.driver import delete_everything, new_world
from tests.model.world import World
from tests.support.crashes.crashable_drive import FILE_SYSTEMS
from tests.support.crashes.volatile_drive import why_not_volatile

pytestmark = pytest.mark.timeout(1800)

TURNS = {"once": len(FILE_SYSTEMS), "twice": 1}[os.environ.get("EACH_POINT", "twice")]
CASES = [(system, point) for number, system in enumerate(FILE_SYSTEMS) for point in POINTS[number % TURNS :: TURNS]]


@pytest.fixture(scope="module")
def world(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[World]:
    directory = tmp_path_factory.mktemp("power")
    if reason := why_not_volatile(directory):
        pytest.fail(f"This proof cannot run here: {reason}.")
    with new_world(directory, request.param) as world:
        yield world
        delete_everything(world)


@pytest.mark.parametrize(("world", "point"), CASES, indirect=["world"], scope="module")
def test_nothing_is_lost(world: World, point: str, seed: str) -> None:
    survive_power_loss(world, point, seed)
