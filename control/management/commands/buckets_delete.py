"""Deletes an empty bucket."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Delete a bucket; refused while it holds anything."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--bucket", required=True)

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.services.buckets import buckets
        from control.services.lookup import get_bucket

        bucket = get_bucket(options["bucket"])
        buckets.delete(bucket, origin=self.origin(options), regional=get_deployment().regional)
        self.show({"deleted": bucket.name})
