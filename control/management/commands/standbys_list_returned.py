"""Lists what a returning region has brought to a bucket."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_limit
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = (
        "List the changes of a bucket that only the other region had after a failover or a restore, and what became of "
        "them. Run this in the region that merged them. It keeps the list for 90 days."
    )

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--bucket", required=True)
        add_limit(parser)

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.services.lookup import get_bucket
        from dataplane.metadata.models import ReturnedVersionRow, StandbyPairRow

        bucket = get_bucket(options["bucket"])
        if not StandbyPairRow.objects.filter(pk=bucket.pk).exists():
            get_deployment().regional.require(bucket.region.name)
        found = ReturnedVersionRow.objects.filter(bucket_id=bucket.pk).order_by("-id")
        self.list_page(options["limit"], found, _row, columns=("key", "version_id", "returned_at", "outcome"))
        self.stderr.write("This list has only what this region has merged. Each region keeps its own.")


def _row(row: Any) -> dict[str, Any]:
    version_id = row.version_id or ("null" if row.key else "")  # A row without a key is about the bucket's settings.
    return {"key": row.key, "version_id": version_id, "returned_at": row.created, "outcome": row.outcome}
