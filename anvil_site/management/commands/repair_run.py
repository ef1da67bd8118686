"""Triggers scrubs, scans and repairs immediately, ahead of their schedule."""

from __future__ import annotations

import os
import sys
import time
from argparse import ArgumentParser
from typing import Any

from django.core.management.base import CommandError

from anvil_durability.node_state.primary_store import find_layout
from anvil_site.configuration.option_sources import load_options
from anvil_site.configuration.options import Options
from anvil_site.management import verification
from anvil_site.node.command_keys import require_server_keys
from anvil_site.node.inspection import unavailable_stores
from anvil_site.node.processes.running_node import read_running_node
from control.management.arguments import add_limit
from control.management.output import EXIT_FAILURE, ControlCommand
from control.services.repair import repair, repair_pause, repair_wait
from dataplane.contracts.storage import StoreRecord
from dataplane.jobs.verify.verdicts import VerifyDepth

POLL_SECONDS = 0.5


class Command(ControlCommand):
    help = (
        "Scrub the stores, scan for missing shards and orphan files, and repair what is found, now. With --wait: "
        "wait until that is done, then verify everything; exit 1 if something is still degraded."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument(
            "--store",
            type=int,
            action="append",
            default=[],
            metavar="NUMBER",
            help="only this store (repeatable); missing shards are looked for on all. Default: all stores",
        )
        parser.add_argument(
            "--remove-orphans",
            action="store_true",
            help="also remove held orphan files, for good: after a database was lost or restored, they may be the only "
            "copy of later objects",
        )
        parser.add_argument(
            "--wait", action="store_true", help="wait until all scans and repairs are done, then verify"
        )
        parser.add_argument("--timeout", type=float, metavar="SECONDS", help="timeout for --wait; default: none")
        parser.add_argument(
            "--quick", action="store_true", help="verify only existence, length and header of shards, not every frame"
        )
        add_limit(parser)

    def run(self, **given: Any) -> None:
        options = load_options(os.environ)
        _require_node(options)
        if given["wait"]:  # The verification at the end decrypts small objects.
            require_server_keys()
        stores = verification.stores_to_verify(options)
        unavailable = unavailable_stores(stores)
        for number, reason in unavailable.items():
            self.stderr.write(f"Store {number} is unreachable and not waited for: {reason}")
        origin = self.origin(given)
        if pause := repair_pause.current(options.region):
            if given["wait"]:
                raise CommandError(f"{pause}. Resume repairs first: anvil repair resume", returncode=EXIT_FAILURE)
            self.stderr.write(f"{pause}; damage found now is repaired after `anvil repair resume`.")
        if not given["wait"]:
            busy = repair.run(
                options.region, origin=origin, numbers=given["store"], remove_orphans=given["remove_orphans"]
            )
            rows = [
                {"pass": name, "state": "under way" if name in busy else "requested"}
                for name in repair.pass_names(options.region, given["store"])
            ]
            self.list(rows, columns=("pass", "state"))
            return
        try:
            self._wait(options, stores, given)
        except KeyboardInterrupt:
            sys.exit(verification.INTERRUPTED)
        self._verify(options, stores, given)

    def _wait(self, options: Options, stores: list[StoreRecord], given: dict[str, Any]) -> None:
        progress = verification.progress_line()
        deadline = time.monotonic() + given["timeout"] if given["timeout"] else None
        waiter = repair_wait.RepairTracker(
            options.region,
            origin=self.origin(given),
            numbers=given["store"],
            remove_orphans=given["remove_orphans"],
        )
        while not waiter.look(skipped=unavailable_stores(stores)):
            if deadline is not None and time.monotonic() >= deadline:
                progress("")
                raise CommandError(
                    f"Not done within {given['timeout']:g} s: {waiter.standing()}. It continues in the background; "
                    "anvil repair status shows the progress.",
                    returncode=EXIT_FAILURE,
                )
            progress(waiter.standing())
            time.sleep(POLL_SECONDS)
        progress("")

    def _verify(self, options: Options, stores: list[StoreRecord], given: dict[str, Any]) -> None:
        depth = VerifyDepth.QUICK if given["quick"] else VerifyDepth.FRAMES
        report = verification.VerifyReport(self, given["format"], given["limit"])
        scope = verification.VerifyScope(verification.all_buckets(options.region), "", depth)
        verification.verify_and_exit(options, stores, scope, report)


def _require_node(options: Options) -> None:
    """Raise `CommandError` if no node is running to perform the repairs."""
    layout = find_layout(options.storage_paths)
    try:
        os.kill(read_running_node(layout).pid, 0)
    except PermissionError:
        return  # The node runs under another account.
    except (OSError, ValueError) as error:
        raise CommandError(
            f"No node runs on {layout.root}; repairs run in the node: start it ({error}).", returncode=EXIT_FAILURE
        ) from error
