"""Shows the last known state of stores, scans and repairs, and any problems that need an operator."""

from __future__ import annotations

from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = (
        "Show the state of stores, scrubs, scans and repairs, and what needs an operator, as of the last scans; "
        "`anvil verify` checks the drives."
    )

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.management.repair_rows import detail_tables, status_document, summary_table
        from control.services.repair import repair_status

        status = repair_status.status(get_deployment().regional.region)
        if options["format"] != "table":
            self.show(status_document(status))
            return
        self.show(summary_table(status))
        for rows in filter(None, detail_tables(status)):
            self.stdout.write("")
            self.list(rows, columns=list(rows[0]))
