"""A short, fixed sequence on two regions. `make proof NAME=model ARGS="--on regions"` draws new ones."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.model.regions.driver import KINDS, run
from tests.model.steps import parse_steps

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]


def test_two_regions_equal_the_model(tmp_path: Path) -> None:
    run(tmp_path, parse_steps("back_up cut revoke restart give_up mend switch create_bucket restore:1", KINDS))
