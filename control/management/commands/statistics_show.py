"""Shows requests, latency and capacity over time."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand

SPANS = ("hour", "day", "month", "year")


class Command(ControlCommand):
    help = (
        "Show requests, errors, latency and stored bytes of an hour, a day, a month or a year: of the region, or of "
        "one bucket, tenant or node. The table leaves out times without requests."
    )

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--span", choices=SPANS, default="day", help="default: day")
        parser.add_argument("--bucket", default="")
        parser.add_argument("--tenant-name", default="")
        parser.add_argument("--node", default="", help="its id, a prefix of the id, or its host name")

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.models import Region
        from control.statistics.subjects import COLUMNS, history_rows, resolve_subject

        region = get_deployment().regional.region
        subject = resolve_subject(
            region,
            bucket=options["bucket"],
            tenant=options["tenant_name"],
            node=options["node"],
        )
        rows = history_rows(subject, options["span"])
        if options["format"] == "table":
            rows = [row for row in rows if row["requests"]]  # Idle periods would clutter the table.
        self.list(rows, columns=COLUMNS[:9])
        if not (options["bucket"] or options["node"]) and Region.objects.count() > 1:
            self.stderr.write(
                f"These figures cover only the region {region}. `anvil admin usage show` covers all regions."
            )
