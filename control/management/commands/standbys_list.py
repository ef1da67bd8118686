"""Lists the buckets that have a standby."""

from __future__ import annotations

from argparse import ArgumentParser
from collections.abc import Mapping
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "List the buckets that have a standby. Only their two regions know the state and delay without --bucket."
    answers_without_region = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--bucket", help="show only this bucket")

    def other_region(self, options: Mapping[str, Any]) -> str | None:
        from control.deployment import get_deployment
        from control.models import BucketStandby

        own = BucketStandby.objects.filter(region__name=get_deployment().regional.region)
        return None if own.filter(bucket__name=options["bucket"]).exists() else super().other_region(options)

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.models import BucketStandby
        from control.services.lookup import get_bucket
        from control.services.standbys import status

        standbys = BucketStandby.objects.order_by("bucket__name")
        if options["bucket"] is not None:
            standbys = standbys.filter(bucket=get_bucket(options["bucket"]))
        rows = [
            {
                "bucket": each.standby.bucket.name,
                "region": each.standby.bucket.region.name,
                "standby": each.standby.region.name,
                "state": each.state,
                "behind_seconds": each.behind_seconds and round(each.behind_seconds, 1),
                "problem": each.problem,
            }
            for each in status.describe(standbys, get_deployment().regional.region)
        ]
        self.list(rows, columns=("bucket", "region", "standby", "state", "behind_seconds", "problem"))
