"""Shows the replication progress of a bucket."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_limit
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Show how many keys of a bucket wait to be replicated, and how many versions have failed."

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--bucket", required=True)
        parser.add_argument(
            "--problems", action="store_true", help="list the versions that failed or whose replicas lack something"
        )
        add_limit(parser)

    def run(self, **options: Any) -> None:
        from control.services.buckets import replication
        from control.services.lookup import get_bucket

        bucket = get_bucket(options["bucket"])
        if options["problems"]:
            columns = ("key", "version_id", "status", "reason")
            self.list_page(options["limit"], replication.problems(bucket), replication.problem_row, columns=columns)
        else:
            self.show(replication.status(bucket))
