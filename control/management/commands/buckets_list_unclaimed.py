"""Lists the buckets that a region holds but the global database lacks."""

from __future__ import annotations

from argparse import ArgumentParser
from collections.abc import Mapping
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "List the buckets of a region that the global database does not know, as after its restore."

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--region", help="default: the region of this node")

    def other_region(self, options: Mapping[str, Any]) -> str | None:
        from control.management.forwarding import other_region

        return other_region(options["region"])

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.services.buckets import unclaimed_buckets

        regional = get_deployment().regional
        regional.require(regional.region)
        rows = [
            {"id": each.id, "name": each.name, "tenant": each.tenant_name, "created_at": each.created}
            for each in unclaimed_buckets.find(regional.region)
        ]
        self.list(rows, columns=("id", "name", "tenant", "created_at"))
