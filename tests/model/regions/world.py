"""The two regions together with their model, and the check that follows every step."""

from __future__ import annotations

import itertools
import random
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from tests.model.observation import call
from tests.model.reference import require
from tests.model.regions import clients
from tests.model.regions.deployment import Deployment, Region
from tests.model.regions.reference import Contents, Key, Model, Pair
from tests.support.waiting import wait_until

_CHANGES = 4


class Backup(NamedTuple):
    region: str
    place: Path
    model: Model
    valid_keys: frozenset[str]
    """The keys that work according to its global database."""
    paired: dict[str, Contents]
    """What it has for certain of the buckets with a standby."""


class World:
    def __init__(self, deployment: Deployment, directory: Path) -> None:
        self.deployment, self.directory = deployment, directory
        self.model = Model({region.name: {} for region in deployment.regions})
        self.pairs: dict[str, Pair] = {}
        self.backups: list[Backup] = []
        """The oldest comes first."""
        self.is_given_up = False
        self.acknowledged = 0
        self._numbers = itertools.count(1)

    @property
    def is_connected(self) -> bool:
        return not self.deployment.is_cut and len(self.deployment.running) == len(self.deployment.regions)

    def writable_regions(self) -> list[Region]:
        """Return the regions that can change the global database."""
        return list(self.deployment.regions) if self.is_connected else [self.deployment.first]

    def served_by(self, region: Region) -> dict[str, Contents]:
        own = {bucket: self.model.contents[region.name][bucket] for bucket in self.model.buckets_of(region.name)}
        return own | {name: pair.sides[region.name] for name, pair in self.pairs.items() if region.name in pair.sides}

    def create_bucket(self, region: Region, kind: str) -> None:
        """`kind` is `plain` or `versioned`."""
        name = f"{kind}-{next(self._numbers)}"
        call(region.app, "PUT", f"/{name}")
        self.model.homes[name] = region.name
        self.expect_empty(region, name)

    def expect_empty(self, region: Region, bucket: str) -> None:
        """Record that the region has nothing of the bucket, and set the versioning that its name promises."""
        contents = self.model.contents[region.name][bucket] = Contents(is_versioned=bucket.startswith("versioned"))
        if contents.is_versioned:
            call(region.app, "PUT", f"/{bucket}", "versioning", clients.VERSIONING)

    def await_link(self) -> None:
        """Wait until the added region changes the global database again."""
        added = self.deployment.added

        def is_back() -> bool:
            added.machine.require_running()
            reply = clients.send(added.app, "PUT", "/link")
            return reply is not None and reply.status in (200, 409)

        wait_until(is_back, f"{added.name} reaches the global database", pause_seconds=0.2)
        call(added.app, "DELETE", "/link")

    def await_cut(self) -> None:
        """Wait until the added region has turned to its copy."""
        added = self.deployment.added

        def is_cut_off() -> bool:
            return b"cut off from the global database" in added.app.raw("PUT", "/link").body

        wait_until(lambda: not added.is_running or is_cut_off(), f"{added.name} says that it is cut off")

    @contextmanager
    def traffic(self, chance: random.Random, *regions: Region, bucket: str = "") -> Iterator[None]:
        """Let clients write and try the keys during the block, in these regions or in both."""
        chosen = regions or self.deployment.regions
        actions = [self._client(each, bucket, random.Random(chance.random())) for each in chosen]
        with clients.repeating(actions):
            yield

    def _client(self, region: Region, bucket: str, chance: random.Random) -> Callable[[], None]:
        was_answered = True

        def act() -> None:
            nonlocal was_answered
            if buckets := [bucket] if bucket else sorted(self.served_by(region)):
                was_answered = self.change(region, chance.choice(buckets), chance, only_creates=not was_answered)
            if keys := list(self.model.keys.values()):
                clients.probe(region, chance.choice([key for key in keys if key.is_revoked] or keys))

        return act

    def change(self, region: Region, bucket: str, chance: random.Random, *, only_creates: bool = False) -> bool:
        contents = self.served_by(region)[bucket]
        if bucket in self.pairs and self.pairs[bucket].home != region.name and not self.deployment.is_cut:
            only_creates = True  # The returning region is about to forward its requests.
        is_acknowledged = clients.change(region, bucket, contents, chance, only_creates=only_creates)
        self.acknowledged += is_acknowledged
        return is_acknowledged

    def check(self, chance: random.Random, *, reads_all: bool = False) -> None:
        """Require that each running region serves, has what it must have, and refuses what it must refuse."""
        for region in self.deployment.running:
            self._await_answer(region)
            for key in self.model.keys.values():
                self._check_key(region, key)
            for bucket, contents in self.served_by(region).items():
                for _ in range(_CHANGES):
                    require(self.change(region, bucket, chance), f"{region.name} has refused a change of {bucket}.")
                clients.compare(region, bucket, contents, chance, reads_all=reads_all)

    def _await_answer(self, region: Region) -> None:
        wait_until(lambda: clients.send(region.app, "GET", "/"), f"{region.name} answers")

    def _check_key(self, region: Region, key: Key) -> None:
        if self.is_connected:
            key.reached |= {each.name for each in self.deployment.regions}

        def is_settled() -> bool:
            return clients.probe(region, key) and key.is_settled_in(region.name)

        wait_until(is_settled, f"{region.name} has the last change of the key of {key.name}")
