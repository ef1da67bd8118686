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
from anvil_site.management.lost_stores import probe_lost_stores, without_hanging
from anvil_site.node.command_keys import require_server_keys
from anvil_site.node.processes.running_node import read_running_node
from control.management.arguments import add_limit
from control.management.output import EXIT_FAILURE, ControlCommand
from control.services.repair import repair, repair_pause, repair_wait
from control.services.topology.lost_stores import LostStore
from dataplane.contracts.storage import StoreRecord
from dataplane.jobs.verify.verdicts import VerifyDepth

POLL_SECONDS = 0.5
PROBE_SECONDS = 5.0

LostStores = dict[int, LostStore]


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
        lost = self._find_lost(options, stores, {})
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
            self._wait(options, stores, lost, given)
        except KeyboardInterrupt:
            sys.exit(verification.INTERRUPTED)
        self._verify(options, stores, given)

    def _find_lost(self, options: Options, local: list[StoreRecord], known: LostStores) -> LostStores:
        """Return the lost stores of all nodes, and name those that are not `known` yet."""
        lost = probe_lost_stores(options, without_hanging(local, known.values()))
        for store in lost:
            if store.number not in known:
                state = "read-only" if store.is_readable else "unreachable"
                self.stderr.write(f"Store {store.number} is {state} and not waited for: {store.detail}")
        return {store.number: store for store in lost}

    def _wait(self, options: Options, stores: list[StoreRecord], lost: LostStores, given: dict[str, Any]) -> None:
        progress = verification.progress_line()
        deadline = time.monotonic() + given["timeout"] if given["timeout"] else None
        waiter = repair_wait.RepairTracker(
            options.region,
            origin=self.origin(given),
            numbers=given["store"],
            remove_orphans=given["remove_orphans"],
        )
        probed_at = time.monotonic()
        while not waiter.look(skipped=lost):
            if deadline is not None and time.monotonic() >= deadline:
                progress("")
                raise CommandError(
                    f"Not done within {given['timeout']:g} s: {waiter.standing()}. It continues in the background; "
                    "anvil repair status shows the progress.",
                    returncode=EXIT_FAILURE,
                )
            if time.monotonic() - probed_at >= PROBE_SECONDS:
                progress("")
                lost, probed_at = self._find_lost(options, stores, lost), time.monotonic()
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
