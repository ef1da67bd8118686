"""Replaces a webhook's signing secret and prints the new one. The secret is shown only once."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_webhook, webhook_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Replace the signing secret of a webhook; prints the new one once."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_webhook(parser)

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.services.accounts import webhooks

        issued = webhooks.reset_secret(
            webhook_of(options), key_ring=get_deployment().key_ring, origin=self.origin(options)
        )
        self.show({"name": issued.webhook.name, "url": issued.webhook.redacted_url, "secret": issued.secret})
