"""Decommissions a store by moving its shards to other stores. The command is idempotent."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_store, store_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = (
        "Remove (decommission) a store: its shards move to other stores. Its state is leaving until none is left, "
        "then removed; only then take out its drive."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_store(parser)
        choice = parser.add_mutually_exclusive_group()
        choice.add_argument(
            "--force",
            action="store_true",
            help="even if too few stores are left: shards without another place stay on it until a store is added",
        )
        choice.add_argument(
            "--cancel", action="store_true", help="cancel the removal; shards that have moved stay where they are"
        )

    def run(self, **options: Any) -> None:
        from control.management.store_rows import store_row
        from control.services.topology import stores

        store, origin = store_of(options), self.origin(options)
        if options["cancel"]:
            changed = stores.cancel_removal(store, origin=origin)
        else:
            changed = stores.begin_removal(store, force=options["force"], origin=origin)
        self.show(store_row(changed))
