"""The packs, tiers, compressed objects and tables of a release open after an upgrade, a recovery and a restore."""

from __future__ import annotations

import random
from pathlib import Path

import pytest

from tests.model.driver import delete_everything, new_world, take
from tests.model.steps import parse_steps, with_clients
from tests.support.crashes.volatile_drive import why_not_volatile
from tests.upgrade.checkout import release_with_or_skip

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]


def test_the_data_of_the_release_equals_the_model(tmp_path: Path) -> None:
    release_with_or_skip("PACK_AFTER_SECONDS")
    if reason := why_not_volatile(tmp_path):
        pytest.skip(reason)
    with new_world(tmp_path, "ext4", on_last_release=True) as world:
        for step in with_clients(["pack", "move_to_tier", "back_up"], random.Random(1)):
            take(world, step)
        assert world.deployment.metric("anvil_packed_objects_total")
        assert any(bucket["saved_bytes"] for bucket in world.deployment.rest("GET", "buckets/")["results"])
        assert world.tier_keys()

        # The recovery and the restore use the snapshot and the backup that the release has made.
        for step in parse_steps("commit_table take_snapshot upgrade commit_table:1 recover restore commit_table:2"):
            take(world, step)
        delete_everything(world)
