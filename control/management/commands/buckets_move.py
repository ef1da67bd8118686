"""Moves a bucket to another region."""

from __future__ import annotations

from argparse import ArgumentParser
from collections.abc import Mapping
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = (
        "Move a bucket to another region while it stays in use. Its present region then deletes its copy. If the "
        "command is interrupted, the copying goes on, and a second run finishes the move."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--bucket", required=True)
        parser.add_argument("--region", required=True, help="the region to move it to")

    def other_region(self, options: Mapping[str, Any]) -> str | None:
        """Choose the region that the bucket leaves, also once the other one serves it."""
        from control.management.forwarding import other_region
        from control.models import BucketStandby, StandbyPhase

        moved = BucketStandby.objects.filter(bucket__name=options["bucket"], bucket__region__name=options["region"])
        left = moved.filter(phase=StandbyPhase.DROPPING).values_list("region__name", flat=True).first()
        return other_region(left) if left else super().other_region(options)

    def run(self, **options: Any) -> None:
        from control.models import StandbyPhase
        from control.services.lookup import get_bucket, get_region
        from control.services.standbys import pairing, switching

        bucket, region = get_bucket(options["bucket"]), get_region(options["region"])
        if bucket.region == region:
            self.stderr.write("The bucket is in that region already.")
        else:
            pairing.add(bucket, region, StandbyPhase.MOVING, origin=self.origin(options))
            switching.switch(get_bucket(bucket.name), origin=self.origin(options), report=self.stderr.write)
        if bucket.region != region or (hasattr(bucket, "standby") and bucket.standby.phase == StandbyPhase.DROPPING):
            switching.await_clearance(bucket, self.stderr.write)
        self.show({"bucket": bucket.name, "region": region.name})
