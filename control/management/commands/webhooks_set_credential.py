"""Replaces or removes the token or password of a webhook. Queued events are sent with the new one."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_credential_file, add_webhook, credential_of, webhook_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Replace or remove the bearer token of a webhook, or the password of a message broker."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_webhook(parser)
        choice = parser.add_mutually_exclusive_group(required=True)
        add_credential_file(choice)
        choice.add_argument("--none", action="store_true", help="remove the credential")

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.management.destination_rows import webhook_row
        from control.services.accounts import webhooks

        changed = webhooks.update(
            webhook_of(options),
            credential=credential_of(options) or "",
            key_ring=get_deployment().key_ring,
            origin=self.origin(options),
        )
        self.show(webhook_row(changed))
