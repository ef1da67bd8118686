"""Runs crash scenarios in forked processes: `python -m tests.support.crashes.crash_steps`.

Each JSON input line gives a case and a value for ANVIL_FAILPOINTS. The parent imports all modules but opens no
resources. Its child prints the prepared state, enables the failpoints, runs the operation, and prints `done`. The
parent responds with a JSON line that contains the child's exit status and output.
"""

from __future__ import annotations

import asyncio
import contextlib
import importlib
import json
import os
import sys
import tempfile
import traceback
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import django


@dataclass(frozen=True)
class Case:
    """Where a scenario plays. `root` is the directory of the stores."""

    scenario: str
    global_url: str
    regional_url: str
    root: str
    bucket_id: int
    versioned_id: int


@asynccontextmanager
async def world_of(case: Case) -> AsyncIterator[object]:
    """The `World` of a case: an engine on its stores, as a process finds them at its start."""
    from dataplane.contracts.buckets import BucketRecord
    from dataplane.metadata.store import MetadataStore
    from tests.support.crashes.crash_scenarios import SETTINGS, World
    from tests.support.engine import open_stores, running_engine

    def bucket(number: int) -> BucketRecord:
        return BucketRecord(number, f"bucket-{number}", 1, "default", "local", datetime.now(UTC))

    metadata = MetadataStore(case.regional_url, pool_size=4)
    await metadata.open()
    try:
        root = Path(case.root)
        stores = open_stores([root / f"store{number}" for number in range(1, 7)])
        async with running_engine(root, metadata, stores=stores, settings=SETTINGS) as engine:
            yield World(engine, metadata, bucket(case.bucket_id), bucket(case.versioned_id), case.regional_url, root)
    finally:
        await metadata.close()


async def play(case: Case) -> None:
    from dataplane.runtime import failpoints
    from tests.support.crashes.crash_scenarios import KEPT, OLD, SCENARIOS, World

    scenario = SCENARIOS[case.scenario]
    async with world_of(case) as world:
        assert isinstance(world, World)
        if not scenario.first:
            await world.put(KEPT, OLD)
        await scenario.prepare(world)
        print(json.dumps(world.memory), flush=True)
        failpoints.arm_from(os.environ)
        await scenario.act(world)
        print("done", flush=True)


def in_a_fork(case: Case, failpoints: str) -> dict[str, object]:
    """How it ended (as `subprocess` says it) and what it printed."""
    with tempfile.TemporaryFile() as output:
        pid = os.fork()
        if pid == 0:
            os.environ["ANVIL_FAILPOINTS"] = failpoints
            os.dup2(output.fileno(), 1)
            os.dup2(output.fileno(), 2)
            status = 1
            try:
                run(case)
                status = 0
            except BaseException:
                traceback.print_exc()
            finally:
                sys.stdout.flush()
                sys.stderr.flush()
                os._exit(status)
        _, waited = os.waitpid(pid, 0)
        output.seek(0)
        return {"status": os.waitstatus_to_exitcode(waited), "printed": output.read().decode(errors="replace")}


def run(case: Case) -> None:
    from tests.support.crashes.crash_scenarios import SCENARIOS
    from tests.support.postgres import Databases, django_connected_to

    connected = django_connected_to(Databases(case.global_url, case.regional_url))
    with connected if SCENARIOS[case.scenario].control else contextlib.nullcontext():
        asyncio.run(play(case))


def main() -> None:
    django.setup()
    importlib.import_module("tests.support.crashes.crash_scenarios")
    importlib.import_module("control.services.buckets.buckets")
    importlib.import_module("control.services.accounts.tenants")
    for line in sys.stdin:
        asked = json.loads(line)
        print(json.dumps(in_a_fork(Case(**asked["case"]), asked["failpoints"])), flush=True)


if __name__ == "__main__":
    main()
