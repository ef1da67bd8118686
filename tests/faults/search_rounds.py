"""The search proof: text indexes of a node under load, of which anything is killed at random instants.

After each round, when nobody writes any more, every document of an index is compared with the bucket's objects. In some
rounds the builder stands still meanwhile, and what the journal had for it is gone.

    python -m tests.faults.search_rounds --minutes 30        # make proof NAME=search; a seed repeats what is drawn
"""

from __future__ import annotations

import argparse
import random
import sys
import tempfile
import threading
import time
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Final

import psycopg

from anvil_durability.storage_layout import StorageLayout
from dataplane.crypto.content_keys import ContentKeys
from dataplane.crypto.keys import KeyRing
from dataplane.search.indexer.index_documents import LEASE
from dataplane.search.postgres.changed_keys import NAME
from tests.faults.crash_rounds import Report, store_paths
from tests.faults.crash_targets import TARGETS, Target
from tests.faults.mortal_node import MortalNode
from tests.support.crashes.crash_judgement import Judge
from tests.support.crashes.crash_load import Ledgers
from tests.support.crashes.index_judgement import REMAINS, IndexJudge
from tests.support.crashes.search_load import BRIEF, BUCKETS, PLAIN, SHORT_LIVED, VERSIONED, SearchLoad, prepare
from tests.support.metadata import rows, take_lease
from tests.support.seeds import run_seed
from tests.support.text_search import wait_for_index, wait_until_fresh
from tests.support.waiting import wait_until

OPTIONS: Final = {"LIFECYCLE_DAY_SECONDS": "2"}
LOSING: Final = 0.2
"""Of all rounds."""

LOSE_CHANGES: Final = """
    WITH place AS (
        UPDATE journal_cursor SET position_created = now() - interval '1 year' WHERE name = %(name)s
        RETURNING position_xid, position_id
    )
    DELETE FROM journal j USING place p WHERE (j.xid, j.id) > (p.position_xid, p.position_id)
    """


class SearchRounds(MortalNode):
    def __init__(self, paths: Sequence[Path], *, seed: str, writers: int = 8) -> None:
        super().__init__(paths, OPTIONS)
        self._seed = seed
        self._writers = writers
        self.report = Report()
        self._s3 = Judge(self._app, Ledgers())

    def __enter__(self) -> SearchRounds:
        prepare(self._app)
        for bucket in BUCKETS:
            wait_for_index(self._app, bucket)
        return self

    def __exit__(self, *_: object) -> None:
        self._node.kill()

    def round(self, number: int, targets: Sequence[Target], *, loses: bool) -> None:
        """Load with kills in it, silence, judgement. `loses`: changes are gone before the builder has read them."""
        chance = random.Random(f"{self._seed}/{number}")
        load = SearchLoad(self._app, f"{self._seed}/{number}", writers=self._writers)
        pause = threading.Event()
        lease = take_lease(self._regional_url(), LEASE) if loses else None
        load.start()
        try:
            for target in targets:
                pause.wait(chance.uniform(0.3, 3.0))
                self.report.kills[self._kill(target, chance)] += 1
                self._wait_recovered()
            pause.wait(0.3)
        finally:
            load.stop()
        if lease is not None:
            self._lose_changes()
            self.report.kills["the journal"] += 1
        self.report.answers += load.answers
        found = [*load.violations, *self._contradictions()]
        self.report.problems += [f"round {number}: {problem}" for problem in found]

    def _lose_changes(self) -> None:
        """As if the builder had stood still for longer than the journal is kept."""
        with psycopg.connect(self._regional_url()) as connection:
            connection.execute(LOSE_CHANGES, {"name": NAME})
            connection.execute("UPDATE lease SET expires = now() WHERE name = %s", [LEASE])

    def _contradictions(self) -> list[str]:
        self._settle()
        server_key = bytes.fromhex(StorageLayout(self._paths[0]).secret_encryption_key.read_text())
        keys = ContentKeys(KeyRing("primary", {"primary": server_key}))
        judge = IndexJudge(self._app, self._global_url(), self._regional_url(), "every", keys)
        found = [problem for bucket in BUCKETS for problem in judge.contradictions(bucket)]
        wait_until(lambda: not rows(self._regional_url(), REMAINS), "no documents of former indexes are left")
        return found

    def _settle(self) -> None:
        """Every bucket is there with an index that is ready, and nothing is left to expire."""
        if self._s3.asked("GET", f"/{SHORT_LIVED}", statuses=(200, 404)).status == 404:
            self._s3.asked("PUT", f"/{SHORT_LIVED}")
        if self._s3.asked("GET", f"/{SHORT_LIVED}", "searchIndex", statuses=(200, 404)).status == 404:
            self._s3.asked("PUT", f"/{SHORT_LIVED}", "searchIndex", body=b"{}")
        for bucket in (PLAIN, VERSIONED):
            wait_until(partial(self._has_expired, bucket), f"all below {BRIEF} has expired")
        for bucket in BUCKETS:
            wait_for_index(self._app, bucket)
            wait_until_fresh(self._app, bucket)

    def _has_expired(self, bucket: str) -> bool:
        return not self._s3.asked("GET", f"/{bucket}", f"list-type=2&prefix={BRIEF}").xml.findall("Contents")


def run(proof: SearchRounds, seconds: float, chance: random.Random) -> Report:
    """Rounds for so long, or up to the first that shows a problem."""
    until = time.monotonic() + seconds
    number = 0
    while not proof.report.problems and time.monotonic() < until:
        number += 1
        targets = chance.choices(list(TARGETS), list(TARGETS.values()), k=chance.randint(1, 3))
        proof.round(number, targets, loses=chance.random() < LOSING)
        print(f"round {number}: {dict(proof.report.kills)}, {proof.report.acknowledged()} acknowledged", flush=True)
    return proof.report


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=30)
    parser.add_argument("--stores", type=int, default=1)
    parser.add_argument("--writers", type=int, default=8)
    parser.add_argument("--seed", default=run_seed())
    given = parser.parse_args()
    flags = f"--seed {given.seed} --minutes {given.minutes:g} --stores {given.stores} --writers {given.writers}"
    print(f"To repeat this run: .venv/bin/python -m tests.faults.search_rounds {flags}", flush=True)
    with tempfile.TemporaryDirectory(prefix="anvil-search-") as directory:
        Path(directory).chmod(0o755)
        paths = store_paths(Path(directory), given.stores)
        with SearchRounds(paths, seed=given.seed, writers=given.writers) as proof:
            report = run(proof, given.minutes * 60, random.Random(given.seed))
    print(f"kills: {dict(report.kills)}\nanswers: {dict(sorted(report.answers.items()))}")
    for problem in report.problems:
        print(f"  {problem}")
    return 1 if report.problems else 0


if __name__ == "__main__":
    sys.exit(main())
