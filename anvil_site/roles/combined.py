"""The only child of a small node, which is both its worker and its steward, so that their code is in memory once."""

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
