"""Deletes a region that has no buckets, nodes, stores or cells."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Delete a region; refused while buckets, nodes, stores or cells belong to it."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--name", required=True)

    def run(self, **options: Any) -> None:
        from control.services.lookup import get_region
        from control.services.topology import regions

        region = get_region(options["name"])
        regions.delete(region, origin=self.origin(options))
        self.show({"deleted": region.name})
