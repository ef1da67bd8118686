"""Lists the remote tiers of this node's region."""

from __future__ import annotations

from typing import Any

from control.management.output import ControlCommand, printable
from control.management.tier_arguments import TIER_COLUMNS, tier_row


class Command(ControlCommand):
    help = "List the tiers with their content and problems."

    def run(self, **options: Any) -> None:
        from dataplane.metadata.models import TierRow

        rows = [tier_row(tier) for tier in TierRow.objects.all()]
        self.list(rows, columns=TIER_COLUMNS)
        for row in rows:
            if row["problem"] and options["format"] == "table":
                self.stderr.write(printable(row["problem"]))
