"""Creates a webhook and prints its signing secret. The secret is shown only once."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_webhook
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Create a webhook for event notifications; prints its signing secret once."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_webhook(parser)
        parser.add_argument("--url", required=True, help="where messages are posted to: http:// or https://")

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.services.accounts import webhooks
        from control.services.lookup import get_tenant_or_only

        issued = webhooks.create(
            get_tenant_or_only(options["tenant_name"]),
            options["webhook_name"],
            options["url"],
            key_ring=get_deployment().key_ring,
            origin=self.origin(options),
        )
        self.show({"name": issued.webhook.name, "url": issued.webhook.url, "secret": issued.secret})
