"""Makes this region serve the buckets of a lost one, from their standbys."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from django.core.management.base import CommandError

from control.management.output import EXIT_FAILURE, ControlCommand
from control.naming import first_names


class Command(ControlCommand):
    help = (
        "Serve the buckets of a lost region from their standbys in this node's region, under their names. What the "
        "standbys lack is added when that region returns."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--name", required=True, help="the lost region")
        parser.add_argument("--yes", action="store_true", help="take the buckets over, instead of only listing them")

    def run(self, **options: Any) -> None:
        from control.services.lookup import get_region
        from control.services.standbys import failover

        lost = get_region(options["name"])
        planned = failover.plan(lost)
        if options["yes"]:
            failover.take_over(lost, planned, origin=self.origin(options))
        rows = [
            {
                "bucket": each.standby.bucket.name,
                "tenant": each.standby.bucket.tenant.name,
                "last_answer": each.last_answer,
                "complete_until": each.complete_until,
                "left_because": each.obstacle,
            }
            for each in planned
        ]
        self.list(rows, columns=("bucket", "tenant", "last_answer", "complete_until", "left_because"))
        left = sum(bool(each.obstacle) for each in planned)
        others = lost.buckets.exclude(pk__in=[each.standby.bucket_id for each in planned]).order_by("name")
        if names := first_names(others.values_list("name", flat=True)):
            self.stderr.write(f"anvil: warning: These buckets have no standby, and stay unavailable: {names}.")
        if unsure := [each.standby.bucket.name for each in planned if not (each.obstacle or each.complete_until)]:
            self.stderr.write(f"anvil: warning: These standbys may lack versions of any age: {first_names(unsure)}.")
        if not planned and lost.standbys.exists():
            self.stderr.write(f"Other regions serve all buckets that they share with {lost.name!r} already.")
            return
        if not planned:
            raise CommandError(f"No bucket of the region {lost.name!r} has a standby.", returncode=EXIT_FAILURE)
        if not options["yes"]:
            raise CommandError("Nothing was changed. To take these buckets over, add --yes.", returncode=EXIT_FAILURE)
        if left:
            message = f"{len(planned) - left:,} buckets were taken over, and {left:,} were left."
            raise CommandError(message, returncode=EXIT_FAILURE)
