"""Changes a webhook's URL. Events that are already queued also go to the new URL."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_webhook, webhook_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Change the URL of a webhook."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_webhook(parser)
        parser.add_argument("--url", required=True)

    def run(self, **options: Any) -> None:
        from control.management.rows import webhook_row
        from control.services.accounts import webhooks

        changed = webhooks.update(webhook_of(options), url=options["url"], origin=self.origin(options))
        self.show(webhook_row(changed))
