"""Allows or forbids anonymous reads of a bucket's objects. The change reaches all nodes within a second."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand, true_or_false


class Command(ControlCommand):
    help = "Allow or forbid anonymous reads of a bucket's objects."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--bucket", required=True)
        parser.add_argument(
            "--allow", required=True, nargs="?", const=True, type=true_or_false, metavar="true|false", help="which"
        )

    def run(self, **options: Any) -> None:
        from control.management.rows import bucket_row
        from control.services.buckets import buckets, public_access
        from control.services.lookup import get_bucket

        bucket = buckets.set_public_access(
            get_bucket(options["bucket"]), allowed=options["allow"], origin=self.origin(options)
        )
        self.show(bucket_row(bucket))
        sources = public_access.sources_of(bucket)
        if sources and not options["allow"]:
            self.stderr.write(f"{bucket.name} is still public through {public_access.describe(sources)}.")
        elif options["allow"] and not sources:
            self.stderr.write(f"{bucket.name} stays private, because its public access block overrides this setting.")
