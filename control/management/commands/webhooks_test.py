"""Tests a webhook."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_webhook, webhook_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Send a test event to a webhook or broker; fails unless it is acknowledged."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_webhook(parser)

    def run(self, **options: Any) -> None:
        from control.management.destination_rows import webhook_row
        from control.services import destination_health

        webhook = webhook_of(options)
        destination_health.check(webhook, request_id=options["request_id"])
        self.show(webhook_row(webhook))
