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
        from control.management.repair_rows import (
            FAILING_COLUMNS,
            ISSUE_COLUMNS,
            QUEUE_COLUMNS,
            STORE_COLUMNS,
            status_document,
        )
        from control.services.repair.repair_status import status

        document = status_document(status(get_deployment().regional.region))
        if options["format"] != "table":
            self.show(document)
            return
        self.show(document["summary"])
        for title, columns in (
            ("stores", STORE_COLUMNS),
            ("queue", QUEUE_COLUMNS),
            ("failing", FAILING_COLUMNS),
            ("concerns", ISSUE_COLUMNS),
        ):
            if document[title]:
                self.stdout.write("")
                self.list(document[title], columns=columns)
