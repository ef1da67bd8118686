"""Sets or clears a store's read-only flag. A read-only store accepts no new shards."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_store, store_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Set a store read-only: it takes no new shards; reads and deletes continue. Nodes follow within seconds."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_store(parser)
        choice = parser.add_mutually_exclusive_group(required=True)
        choice.add_argument("--on", dest="read_only", action="store_true", help="take no new shards")
        choice.add_argument("--off", dest="read_only", action="store_false", help="take new shards again")

    def run(self, **options: Any) -> None:
        from control.management.store_rows import store_row
        from control.services.topology import stores

        store = store_of(options)
        changed = stores.set_read_only(store, read_only=options["read_only"], origin=self.origin(options))
        self.show(store_row(changed))
