"""Sets a bucket's erasure coding profile, or restores the default, which depends on the number of stores."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Set a bucket's erasure coding profile: data+parity shards. Existing objects are re-encoded."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--bucket", required=True)
        parser.add_argument(
            "--profile",
            required=True,
            metavar="K+M|default",
            help="for example 4+2; default: chosen by the number of stores",
        )

    def run(self, **options: Any) -> None:
        from control.management.rows import bucket_row
        from control.services.buckets import buckets
        from control.services.lookup import get_bucket

        bucket = get_bucket(options["bucket"])
        self.show(bucket_row(buckets.set_profile(bucket, options["profile"], origin=self.origin(options))))
