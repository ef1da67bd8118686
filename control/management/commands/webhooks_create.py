"""Creates a webhook and prints its signing secret. The secret is shown only once."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_credential_file, add_webhook, credential_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Create a webhook for event notifications; prints its signing secret once."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_webhook(parser)
        parser.add_argument(
            "--url", required=True, help="http://, https://, or a broker: kafka://, amqp://, nats://, mqtt://"
        )
        add_credential_file(parser)

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.services.accounts import webhooks
        from control.services.lookup import get_tenant_or_only

        issued = webhooks.create(
            get_tenant_or_only(options["tenant_name"]),
            options["webhook_name"],
            options["url"],
            credential=credential_of(options) or "",
            key_ring=get_deployment().key_ring,
            origin=self.origin(options),
        )
        self.show(
            {
                "name": issued.webhook.name,
                "url": issued.webhook.redacted_url,
                "secret": issued.secret,
                "minio_arn": issued.webhook.minio_arn,
            }
        )
