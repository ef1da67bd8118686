"""Deletes a webhook and its queued events."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_webhook, webhook_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Delete a webhook; what waits for it is thrown away."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_webhook(parser)

    def run(self, **options: Any) -> None:
        from control.services.accounts import webhooks

        webhook = webhook_of(options)
        webhooks.delete(webhook, origin=self.origin(options))
        self.show({"deleted": str(webhook)})
