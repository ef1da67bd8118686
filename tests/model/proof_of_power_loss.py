"""A node loses its power at each of its fail points, with torn writes: `make proof NAME=power-loss`.

The cases of a file system share one node, so that each also meets what the earlier ones have left behind.
"""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.model.crash_steps import POINTS, survive_power_loss
from tests.model.driver import delete_everything, new_world
from tests.model.world import World
from tests.support.crashes.crashable_drive import FILE_SYSTEMS
from tests.support.crashes.volatile_drive import why_not_volatile

pytestmark = pytest.mark.timeout(1800)


@pytest.fixture(scope="module", params=FILE_SYSTEMS)
def world(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[World]:
    directory = tmp_path_factory.mktemp("power")
    if reason := why_not_volatile(directory):
        pytest.fail(f"This proof cannot run here: {reason}.")
    with new_world(directory, request.param) as world:
        yield world
        delete_everything(world)


@pytest.mark.parametrize("point", POINTS)
def test_nothing_is_lost(world: World, point: str, seed: str) -> None:
    survive_power_loss(world, point, seed)
