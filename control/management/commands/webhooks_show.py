"""Shows a webhook without its secret."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_webhook, webhook_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Show a webhook with its complete URL, which may contain a token."

    def arguments(self, parser: ArgumentParser) -> None:
        add_webhook(parser)

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.management.destination_rows import webhook_row
        from control.services.accounts import webhooks

        webhook = webhook_of(options)
        self.show(webhook_row(webhook) | {"url": webhooks.readable_url(webhook, key_ring=get_deployment().key_ring)})
