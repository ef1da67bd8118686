"""Chooses whether a bucket's new objects are compressed."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Choose whether a bucket's new objects are compressed. Existing objects stay as they are."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--bucket", required=True)
        parser.add_argument(
            "--compression",
            required=True,
            choices=("on", "off", "default"),
            help="with default, the option COMPRESS_OBJECTS decides",
        )

    def run(self, **options: Any) -> None:
        from control.management.rows import bucket_row
        from control.models.bucket import BucketCompression
        from control.services.buckets import buckets
        from control.services.lookup import get_bucket

        bucket, setting = get_bucket(options["bucket"]), BucketCompression(options["compression"])
        self.show(bucket_row(buckets.set_compression(bucket, setting, origin=self.origin(options))))
