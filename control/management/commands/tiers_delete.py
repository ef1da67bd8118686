"""Deletes an unused remote tier."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Delete a tier that no object and no lifecycle rule uses."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--name", required=True)
        parser.add_argument("--force", action="store_true", help="leave the data of deleted objects in its bucket")

    def run(self, **options: Any) -> None:
        from control.services import tiers

        tier = tiers.get_tier(options["name"])
        tiers.delete(tier, origin=self.origin(options), force=options["force"])
        self.show({"deleted": tier.name})
