"""Shows one bucket."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Show a bucket."
    answers_without_region = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--bucket", required=True)

    def run(self, **options: Any) -> None:
        from control.management.rows import bucket_row
        from control.relations import bucket_relations
        from control.services.lookup import get_bucket
        from control.statistics.bucket_usage import attach_savings, saving_of

        bucket = get_bucket(options["bucket"])
        attach_savings([bucket])
        row = {**bucket_row(bucket), "saved_bytes": saving_of(bucket), "relations": bucket_relations.is_enabled(bucket)}
        self.show(row | ({"standby": bucket.standby.region.name} if hasattr(bucket, "standby") else {}))
