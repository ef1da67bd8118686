"""Gives a bucket a standby in another region."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Keep a copy of a versioned bucket in another region, which can take over under the same name."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--bucket", required=True)
        parser.add_argument("--region", required=True, help="the region of the standby")

    def run(self, **options: Any) -> None:
        from control.models import StandbyPhase
        from control.services.lookup import get_bucket, get_region
        from control.services.standbys import linked_buckets, pairing

        bucket, region = get_bucket(options["bucket"]), get_region(options["region"])
        pairing.add(bucket, region, StandbyPhase.FOLLOWING, origin=self.origin(options))
        self.show({"bucket": bucket.name, "region": bucket.region.name, "standby": region.name})
        self.stderr.write("The standby can take over once `anvil admin standbys list` shows it as following.")
        if problem := linked_buckets.describe_left(bucket, region):
            self.stderr.write(f"anvil: warning: {problem}")
