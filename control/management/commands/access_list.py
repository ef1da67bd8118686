"""Lists the access entries of buckets and folders."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_limit
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "List who was given access to buckets and folders. Grants and policies are not included."

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--bucket", help="default: all buckets")
        add_limit(parser)

    def run(self, **options: Any) -> None:
        from control.services.accounts import bucket_access
        from control.services.lookup import get_bucket

        found = bucket_access.entries().order_by("bucket__name", "folder", "pk")
        if options["bucket"] is not None:
            found = found.filter(bucket=get_bucket(options["bucket"].removeprefix("s3://").removesuffix("/")))
        columns = ("bucket", "folder", "recipient_type", "recipient", "access", "expires_at")
        self.list_page(options["limit"], found, bucket_access.describe, columns=columns)
