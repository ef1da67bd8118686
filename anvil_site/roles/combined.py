"""The only child of a small node, which is both its worker and its steward, so that their code is in memory once.

Importing on first use would save little more: 44 of a worker's 100 MiB are Django, the models and the database driver,
and no other package takes more than 5.
"""

from __future__ import annotations

import argparse
import asyncio
from collections.abc import Callable

from anvil_site.configuration.options import Options
from anvil_site.node.processes.running_node import RunningNode
from anvil_site.roles import steward, worker


async def serve(options: Options, node: RunningNode, arguments: argparse.Namespace) -> None:
    async def run_steward(stop: asyncio.Event, reload_callbacks: list[Callable[[Options], None]]) -> None:
        async with steward.open_steward(options, node, stop, reload_callbacks) as run_jobs:
            await run_jobs()

    await worker.serve(options, node, arguments, run_steward)
