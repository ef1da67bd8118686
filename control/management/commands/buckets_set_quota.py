"""Sets a bucket's quota. A quota never blocks deletes."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import QUOTA_OPTIONS, add_limit_options, limit_changes
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Limit the bytes and objects of a bucket."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--bucket", required=True)
        add_limit_options(parser, QUOTA_OPTIONS)

    def run(self, **options: Any) -> None:
        from control.management.rows import bucket_row
        from control.services.buckets import buckets
        from control.services.lookup import get_bucket

        bucket = get_bucket(options["bucket"])
        changed = buckets.set_quota(bucket, limit_changes(options, QUOTA_OPTIONS), origin=self.origin(options))
        self.show(bucket_row(changed))
