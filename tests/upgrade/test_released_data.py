"""What was stored and begun with the released version is there, the same, and goes on after an upgrade."""

from __future__ import annotations

import os
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest

from tests.support.node_process import PRESENT
from tests.support.programs.open_id import OpenIdIssuer
from tests.support.programs.webhook_receiver import webhook_receiver
from tests.upgrade import replication_stories, stored_buckets, stored_identities, stored_objects
from tests.upgrade.backup_story import backups_are_verified_extended_and_restored  # noqa: F401 - registers it
from tests.upgrade.checkout import from_version, software_or_skip
from tests.upgrade.corrections import unexplained
from tests.upgrade.differences import differences
from tests.upgrade.observation import SECTIONS, SLOW_SECTIONS, observe
from tests.upgrade.stories import STORIES
from tests.upgrade.world import World

__all__ = ["replication_stories"]  # Importing it registers its stories.
pytestmark = [pytest.mark.slow, pytest.mark.timeout(1800)]

IS_WHOLE = "UPGRADE_STORES" in os.environ
"""`make upgrade`, not `make test-slow`."""
STORES = [int(count) for count in os.environ.get("UPGRADE_STORES", "6").split(",")]
"""One node for each."""
COMPARED = [*SECTIONS, *(SLOW_SECTIONS if IS_WHOLE else ())]


@dataclass(frozen=True)
class Upgraded:
    world: World
    stories: dict[str, Iterator[None]]
    """Those that were begun with the released version."""
    before: dict[str, Any]
    after: dict[str, Any]


@pytest.fixture(scope="module", params=STORES, ids="stores-{}".format)
def upgraded(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Upgraded]:
    released = software_or_skip(from_version())
    clustered = IS_WHOLE and request.param > 1
    with OpenIdIssuer() as open_id, webhook_receiver() as receiver:
        world = World(tmp_path_factory.mktemp("upgrade"), request.param, open_id, receiver, clustered=clustered)
        try:
            world.start(released)
            for stored in (stored_objects, stored_buckets, stored_identities):
                stored.fill(world)
            stories = {name: tell(world) for name, tell in STORIES.items()}
            for begun in stories.values():
                next(begun)
            before = observe(world, COMPARED)
            world.stop()
            world.start(PRESENT)
            yield Upgraded(world, stories, before, observe(world, COMPARED))
            world.stop()
        finally:
            world.end()


@pytest.mark.parametrize("section", COMPARED)
def test_nothing_is_gone_or_means_something_else(upgraded: Upgraded, section: str) -> None:
    found = unexplained(differences(upgraded.before[section], upgraded.after[section], section))
    assert not found, "\n".join(found)


@pytest.mark.parametrize("name", STORIES)
def test_what_was_begun_goes_on(upgraded: Upgraded, name: str) -> None:
    with pytest.raises(StopIteration):
        next(upgraded.stories[name])


def test_every_byte_is_right(upgraded: Upgraded) -> None:
    """By the files themselves, decoded and decrypted."""
    done = upgraded.world.node.command("verify", "--read", check=False)
    assert done.returncode == 0, done.stdout + done.stderr
