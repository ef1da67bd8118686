"""Lists webhooks without their secrets."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_limit
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "List the webhooks, of all tenants or of one."

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--tenant-name", help="only this tenant's")
        add_limit(parser)

    def run(self, **options: Any) -> None:
        from control.management.destination_rows import WEBHOOK_COLUMNS, webhook_row
        from control.models import Webhook
        from control.services.lookup import get_tenant

        found = Webhook.objects.select_related("tenant").order_by("tenant__name", "name")
        if options["tenant_name"] is not None:
            found = found.filter(tenant=get_tenant(options["tenant_name"]))
        self.list_page(options["limit"], found, webhook_row, columns=WEBHOOK_COLUMNS)
