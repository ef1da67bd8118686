"""Lists what a returning region has brought to a bucket."""

from __future__ import annotations

from argparse import ArgumentParser
from collections.abc import Mapping
from typing import Any

from control.management.arguments import add_limit
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = (
        "List the changes of a bucket that only the other region had after a failover or a restore, and what became of "
        "them. The region that merged them keeps the list for 90 days."
    )

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--bucket", required=True)
        parser.add_argument(
            "--region", help="default: this node's if it has a copy of the bucket, or else the bucket's"
        )
        add_limit(parser)

    def other_region(self, options: Mapping[str, Any]) -> str | None:
        from control.management.forwarding import other_region
        from control.services.lookup import get_bucket
        from dataplane.metadata.models import StandbyPairRow

        if options["region"] or StandbyPairRow.objects.filter(pk=get_bucket(options["bucket"]).pk).exists():
            return other_region(options["region"])
        return super().other_region(options)

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.services.lookup import get_bucket
        from dataplane.metadata.models import ReturnedVersionRow

        bucket, region = get_bucket(options["bucket"]), get_deployment().regional.region
        found = ReturnedVersionRow.objects.filter(bucket_id=bucket.pk).order_by("-id")
        self.list_page(options["limit"], found, _row, columns=("key", "version_id", "returned_at", "outcome"))
        self.stderr.write(f"This list has only what the region {region} has merged. Each region keeps its own.")


def _row(row: Any) -> dict[str, Any]:
    version_id = row.version_id or ("null" if row.key else "")  # A row without a key is about the bucket's settings.
    return {"key": row.key, "version_id": version_id, "returned_at": row.created, "outcome": row.outcome}
