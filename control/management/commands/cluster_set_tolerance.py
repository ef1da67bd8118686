"""Sets the failures that the objects of this region should survive."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from django.core.management.base import CommandError

from control.management.output import EXIT_USAGE, ControlCommand


class Command(ControlCommand):
    help = (
        "Choose how many machines, and how many more drives, may fail together without the loss of shards. New "
        "objects get a matching profile within seconds, and existing ones are re-encoded in the background. "
        "`anvil cluster plan` shows the cost beforehand."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        choice = parser.add_mutually_exclusive_group(required=True)
        choice.add_argument("--machines", type=int, help="the number of machines that may fail")
        choice.add_argument("--default", action="store_true", help="follow the number of machines again")
        parser.add_argument("--drives", type=int, default=0, help="the drives that may fail in addition; default: 0")

    def run(self, **options: Any) -> None:
        from django.db import transaction

        from control.deployment import get_deployment
        from control.management.cluster_rows import striping_row, striping_table
        from control.services.repair.protection import current_protection
        from control.services.topology import failure_tolerance, shard_counts, striping
        from control.services.topology.lost_stores import lost_stores
        from dataplane.placement.tolerance import Tolerance

        if options["default"] and options["drives"]:
            raise CommandError("--drives needs --machines instead of --default.", returncode=EXIT_USAGE)
        tolerance = None if options["default"] else Tolerance(options["machines"], options["drives"])
        region = get_deployment().regional.region
        count = shard_counts.current(lost_stores(region))
        with transaction.atomic():
            before = striping.describe(region, count)
            failure_tolerance.set_tolerance(region, tolerance, origin=self.origin(options))
            after = striping.describe(region, count)
            striping.require_room(before, after)
        if options["format"] == "table":
            self.show(striping_table(striping_row(after)))
            self.stdout.write(f"\n{current_protection(region)}")
            for notice in after.notices:
                self.stdout.write(f"Notice: {notice}")
        else:
            self.show(striping_row(after))
