"""Sets a store's placement weight, which determines its share of the shards."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_store, store_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = (
        "Set the weight of a store: twice the weight, twice the shards. Default: its capacity in TiB. Only the "
        "shards that the change implies move."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_store(parser)
        choice = parser.add_mutually_exclusive_group(required=True)
        choice.add_argument("--weight", type=float, help="more than 0, relative to the weights of the other stores")
        choice.add_argument("--by-capacity", action="store_true", help="reset it to the capacity in TiB")

    def run(self, **options: Any) -> None:
        from control.management.store_rows import store_row
        from control.services.topology import stores

        changed = stores.reweight(store_of(options), options["weight"], origin=self.origin(options))
        self.show(store_row(changed))
