"""Two clusters that replicate to each other agree exactly after any faults, and lack nothing that was acknowledged.

The long tests include a short run. For a longer one, use `make proof NAME=site MINUTES=60`.
"""

from __future__ import annotations

import os
import random
import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from botocore.exceptions import BotoCoreError, ClientError

from tests.support.sites import BUCKET, Site
from tests.support.waiting import wait_until

SECONDS = 60 * float(os.environ.get("MINUTES", "0.5"))
ROUND_SECONDS = 120.0
"""After each, both sites must come to agree."""
CALM_SECONDS = 5.0
"""Between faults at the most."""
AGREED_SECONDS = 1200.0
KEYS = 40
WRITERS = 2
"""Of each site."""

pytestmark = [pytest.mark.long, pytest.mark.timeout(SECONDS * 3 + 3600)]


class Load:
    """Writes and deletes at one site; knows the ids of the versions that it was told of."""

    def __init__(self, site: Site, seed: str) -> None:
        self.acknowledged: set[str] = set()
        self.answers: Counter[str] = Counter()
        self._site = site
        self._stopped = threading.Event()
        self._threads = [threading.Thread(target=self._run, args=(f"{seed}/{each}",)) for each in range(WRITERS)]

    @contextmanager
    def running(self) -> Iterator[None]:
        for thread in self._threads:
            thread.start()
        try:
            yield
        finally:
            self._stopped.set()
            for thread in self._threads:
                thread.join()

    def _run(self, seed: str) -> None:
        chance = random.Random(seed)
        while not self._stopped.wait(chance.uniform(0, 0.2)):
            key = f"key-{chance.randrange(KEYS)}"
            try:
                if chance.random() < 0.2:
                    made = self._site.s3.delete_object(Bucket=BUCKET, Key=key)
                else:
                    body = chance.randbytes(chance.choice((10, 1000, 200_000)))
                    made = self._site.s3.put_object(Bucket=BUCKET, Key=key, Body=body, Tagging=f"of={len(body)}")
            except (ClientError, BotoCoreError) as error:
                self.answers[type(error).__name__] += 1
            else:
                self.acknowledged.add(made["VersionId"])
                self.answers["done"] += 1


def test_both_sites_agree_after_every_round_of_faults(tmp_path: Path, seed: str) -> None:
    chance = random.Random(seed)
    sites: list[Site] = []
    try:
        for name in ("berlin", "madrid"):
            sites.append(Site(tmp_path / name, workers=2))
        here, there = sites
        here.replicate_to(there)
        there.replicate_to(here)
        until, acknowledged, struck = time.monotonic() + SECONDS, set[str](), Counter[str]()
        while (left := until - time.monotonic()) > 0:
            loads = [Load(site, f"{seed}/{site.name}/{struck.total()}") for site in sites]
            with loads[0].running(), loads[1].running():
                end = time.monotonic() + min(left, ROUND_SECONDS)
                while time.monotonic() < end:
                    time.sleep(chance.uniform(0, CALM_SECONDS))
                    struck[chance.choice(sites).strike(chance)] += 1
            acknowledged.update(loads[0].acknowledged, loads[1].acknowledged)
            began = time.monotonic()
            wait_until(lambda: agree(here, there, acknowledged), "both sites agree", AGREED_SECONDS, 1.0)
            print(
                f"{len(here.history())} versions agree after {time.monotonic() - began:.0f} s; faults: {dict(struck)}; "
                f"requests: {dict(loads[0].answers + loads[1].answers)}",
                flush=True,
            )
    finally:
        for site in sites:
            site.kill()


def agree(here: Site, there: Site, acknowledged: set[str]) -> bool:
    found = here.history()
    return found == there.history() and acknowledged <= {version for _, _, version, *_ in found}
