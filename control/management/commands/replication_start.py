"""Starts replicating the existing objects of a bucket."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = (
        "Replicate what a bucket has already: existing objects, where its rules have ExistingObjectReplication, and "
        "versions that are pending or have failed."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--bucket", required=True)
        parser.add_argument(
            "--again", action="store_true", help="also check every replica, and copy those that are missing"
        )

    def run(self, **options: Any) -> None:
        from control.services.buckets import replication
        from control.services.lookup import get_bucket

        bucket = get_bucket(options["bucket"])
        replication.start(bucket, again=options["again"], origin=self.origin(options))
        self.show(replication.progress(bucket))
