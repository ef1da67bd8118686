"""The crash proof: a whole node under load, killed in part or as a whole at random instants, again and again.

After every kill each key, version and bucket is read back and judged by the ledger; at the end no file is left
that no row names. Run it with `make proof NAME=crash`. A seed repeats what is drawn.
"""

from __future__ import annotations

import argparse
import asyncio
import random
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from dataplane.jobs.cleanup.expire_spool import SpoolCleanupJob
from dataplane.shards.store.identity import read_identity
from tests.faults.mortal_node import MortalNode
from tests.support.crashes.crash_judgement import Judge
from tests.support.crashes.crash_load import PLAIN, Ledgers, Load
from tests.support.metadata import assert_consistent, rows
from tests.support.seeds import run_seed
from tests.support.snapshots import object_files
from tests.support.waiting import wait_until

SWEEP_SECONDS = 180.0

SWEEPING = {"ORPHAN_GRACE_SECONDS": "0", "SWEEP_INTERVAL_SECONDS": "1"}
"""For the end, when nobody writes any more."""


BARRED = "b.stores = '{}'"
"""The sweep's mark on an orphan it removed: it stays for a minute, with a task of its own."""

TASKS_LEFT = f"""
    SELECT kind, dead, attempts, payload, last_error FROM task t
    WHERE NOT EXISTS (SELECT FROM blob b WHERE b.id::text = t.key AND b.refs = 0 AND {BARRED})
    """


@dataclass
class Report:
    """What happened, for the one who reads it."""

    kills: Counter[str] = field(default_factory=Counter)
    answers: Counter[str] = field(default_factory=Counter)
    problems: list[str] = field(default_factory=list)

    def acknowledged(self) -> int:
        return sum(count for answer, count in self.answers.items() if answer.rpartition(" ")[2] in ("200", "204"))


class CrashRounds(MortalNode):
    """One node over all its lives. Use as a context manager; what runs at the end is killed."""

    def __init__(
        self, paths: Sequence[Path], *, seed: str, writers: int = 16, environ: Mapping[str, str] | None = None
    ) -> None:
        super().__init__(paths, environ)
        self._seed = seed
        self._writers = writers
        self._ledgers = Ledgers()
        self.report = Report()
        self._judge = Judge(self._app, self._ledgers)

    def __enter__(self) -> CrashRounds:
        self._judge.prepare()
        return self

    def __exit__(self, *_: object) -> None:
        self._node.kill()

    def round(self, number: int) -> None:
        """Load, a kill somewhere in it, recovery under load, silence, judgement."""
        chance = random.Random(f"{self._seed}/{number}")
        load = Load(self._app, self._ledgers, f"{self._seed}/{number}", writers=self._writers)
        pause = threading.Event()
        load.start()
        try:
            pause.wait(chance.uniform(0.3, 2.0))
            what = self._strike(chance)
            self._wait_recovered()
            pause.wait(0.3)
        finally:
            load.stop()
        self.report.kills[what] += 1
        self.report.answers += load.answers
        assert_consistent(self._regional_url())
        found = [*load.violations, *self._judge.contradictions()]
        self.report.problems += [f"round {number} ({what}): {problem}" for problem in found]

    def finish(self) -> None:
        """Ends what was left open; then nothing may be on the drives that no row names, and nothing may lack."""
        for upload in self._judge.pages(PLAIN, "uploads", "Upload", ("key-marker", "NextKeyMarker")):
            path = f"/{PLAIN}/{upload.findtext('Key')}"
            self._judge.asked("DELETE", path, f"uploadId={upload.findtext('UploadId')}")
        assert self._node.stop() == 0
        self._environ |= SWEEPING | {"METADATA_SNAPSHOT_INTERVAL_SECONDS": "0"}  # A snapshot holds deleted content.
        self._node = self._start()
        url = self._regional_url()
        _wait_empty("files that no row names", lambda: self._files() - self._named_files())
        _wait_empty("rows without their files", lambda: self._named_files() - self._files())
        _wait_empty("tasks", lambda: rows(url, TASKS_LEFT))
        assert not rows(url, f"SELECT FROM blob b WHERE refs = 0 AND NOT ({BARRED})")
        assert_consistent(url)
        self._node.command("verify")
        assert self._node.stop() == 0
        ids = {path: read_identity(path).id for path in self._paths}
        asyncio.run(SpoolCleanupJob(ids, expire_after_seconds=-60.0).run())
        self.report.problems += [f"{file} is left" for path in self._paths for file in path.glob("tmp/*/*")]

    # Files

    def _files(self) -> set[tuple[int, str]]:
        """Store number and name of every shard file; nothing is being written."""
        numbers = {Path(store["path"]): store["number"] for store in self._node.description["stores"]}
        return {(numbers[path], file.name) for path in self._paths for file in object_files([path])}

    def _named_files(self) -> set[tuple[int, str]]:
        blobs = rows(self._regional_url(), "SELECT coalesce(coded_as, id), stores FROM blob")
        return {(store, f"{blob}.{index}") for blob, stores in blobs for index, store in enumerate(stores)}


def _wait_empty(what: str, left: Callable[[], Collection[object]]) -> None:
    try:
        wait_until(lambda: not left(), f"no {what} are left", SWEEP_SECONDS)
    except AssertionError as error:
        raise AssertionError(f"{error}; {len(left())}, among them {list(left())[:5]}") from error


def store_paths(directory: Path, count: int) -> list[Path]:
    return [directory / f"d{number}" for number in range(1, count + 1)]


def run(rounds_of: CrashRounds, rounds: int, *, tell: bool = False) -> Report:
    """All rounds and the end, or up to the first that shows a problem."""
    with rounds_of as proof:
        report = proof.report
        for number in range(1, rounds + 1):
            proof.round(number)
            if tell:
                print(f"round {number}: {dict(report.kills)}, {report.acknowledged()} acknowledged", flush=True)
            if report.problems:
                return report
        proof.finish()
        return report


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=50)
    parser.add_argument("--stores", type=int, default=6)
    parser.add_argument("--writers", type=int, default=16)
    parser.add_argument("--seed", default=run_seed())
    parser.add_argument("--directory", help="where the stores are made; default: the directory for temporary files")
    given = parser.parse_args()
    flags = f"--seed {given.seed} --rounds {given.rounds} --stores {given.stores} --writers {given.writers}"
    print(f"To repeat this run: .venv/bin/python -m tests.faults.crash_rounds {flags}", flush=True)
    began = time.monotonic()
    with tempfile.TemporaryDirectory(prefix="anvil-crash-", dir=given.directory) as directory:
        Path(directory).chmod(0o755)
        paths = store_paths(Path(directory), given.stores)
        report = run(CrashRounds(paths, seed=given.seed, writers=given.writers), given.rounds, tell=True)
    print(f"kills: {dict(report.kills)}")
    print(f"answers: {dict(sorted(report.answers.items()))}")
    print(f"{time.monotonic() - began:.0f} s, {len(report.problems)} problems")
    for problem in report.problems:
        print(f"  {problem}")
    return 1 if report.problems else 0


if __name__ == "__main__":
    sys.exit(main())
