"""Exchanges the roles of a bucket's region and its standby."""

from __future__ import annotations

import os
from argparse import ArgumentParser
from typing import Any

from django.core.management.base import CommandError

from control.management.output import EXIT_FAILURE, ControlCommand


class Command(ControlCommand):
    help = (
        "Let a bucket's standby serve it, and make its present region the standby. Writes pause for a few seconds, and "
        "nothing is lost."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--bucket", required=True)

    def run(self, **options: Any) -> None:
        from control.models import StandbyPhase
        from control.services.lookup import get_bucket
        from control.services.standbys import pairing, switching
        from dataplane.runtime import failpoints

        failpoints.arm_from(os.environ)
        bucket = get_bucket(options["bucket"])
        if (standby := pairing.require_standby(bucket)).phase == StandbyPhase.MOVING:
            raise CommandError(
                f"The bucket {bucket.name!r} is moving to {standby.region.name!r}. Finish that with `anvil admin "
                "buckets move`, or cancel it with `anvil admin standbys remove`.",
                returncode=EXIT_FAILURE,
            )
        region = switching.switch(bucket, origin=self.origin(options), report=self.stderr.write)
        self.show({"bucket": bucket.name, "region": region, "standby": bucket.region.name})
