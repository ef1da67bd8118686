"""Disables a webhook. Events that occur while it is disabled are dropped."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_webhook, webhook_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Disable a webhook; events are dropped while it is disabled."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_webhook(parser)

    def run(self, **options: Any) -> None:
        from control.management.destination_rows import webhook_row
        from control.services.accounts import webhooks

        changed = webhooks.update(webhook_of(options), enabled=False, origin=self.origin(options))
        self.show(webhook_row(changed))
