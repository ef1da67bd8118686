"""Marks a store's drive as an SSD or an HDD."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_store, store_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Set the drive type of a store, for STORAGE_CLASS_DRIVES. By default, it is detected."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_store(parser)
        parser.add_argument("--type", required=True, type=str.lower, choices=("ssd", "hdd", "auto"))

    def run(self, **options: Any) -> None:
        from control.management.store_rows import store_row
        from control.services.topology import stores

        drive_type = "" if options["type"] == "auto" else options["type"]
        self.show(store_row(stores.set_drive_type(store_of(options), drive_type, origin=self.origin(options))))
