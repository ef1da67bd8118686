"""Retires an empty region, or gives up a lost one after listing its buckets."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from django.core.management.base import CommandError

from control.management.output import EXIT_FAILURE, EXIT_USAGE, ControlCommand


class Command(ControlCommand):
    help = (
        "Delete an empty region, on one of its own nodes if it has any. They stop. With --lost, give up a silent "
        "region with its buckets, on a node of another region. The region's drives and database are not erased."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--name", required=True)
        parser.add_argument("--lost", action="store_true", help="list the buckets that go with a silent region")
        parser.add_argument("--yes", action="store_true", help="with --lost: give up the region and those buckets")

    def run(self, **options: Any) -> None:
        from control.services import region_removal, region_status
        from control.services.lookup import get_region

        if options["yes"] and not options["lost"]:
            raise CommandError("--yes confirms --lost. An empty region needs neither.", returncode=EXIT_USAGE)
        region = get_region(options["name"])
        has_nodes = region.nodes.exists()
        if not options["lost"]:
            region_removal.retire(region, origin=self.origin(options))
        elif options["yes"]:
            region_removal.give_up(region, origin=self.origin(options))
        else:
            region_removal.check_loss(region_status.describe(region))
            rows = region.buckets.order_by("name").values_list("name", "tenant__name", "object_lock")
            columns = ("bucket", "tenant", "object_lock")
            self.list([dict(zip(columns, row, strict=True)) for row in rows], columns=columns)
            raise CommandError(
                f"Nothing was deleted. {region_removal.LOSS_WARNING} To give up the region, add --yes.",
                returncode=EXIT_FAILURE,
            )
        self.show({"deleted": region.name})
        if has_nodes:
            self.stderr.write("Its nodes stop when they learn of this. Their drives and database are not erased.")
