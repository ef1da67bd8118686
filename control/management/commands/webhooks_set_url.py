"""Changes a webhook's URL. Events that are already queued also go to the new URL."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_credential_file, add_webhook, credential_of, webhook_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Change the URL of a webhook. If it moves to another server, supply its credential again or remove it."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_webhook(parser)
        parser.add_argument("--url", required=True)
        choice = parser.add_mutually_exclusive_group()
        add_credential_file(choice)
        choice.add_argument("--no-credential", action="store_true", help="remove the stored credential")

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.management.destination_rows import webhook_row
        from control.services.accounts import webhooks

        changed = webhooks.update(
            webhook_of(options),
            url=options["url"],
            credential="" if options["no_credential"] else credential_of(options),
            key_ring=get_deployment().key_ring,
            origin=self.origin(options),
        )
        self.show(webhook_row(changed))
