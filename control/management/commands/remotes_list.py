"""Lists remote S3 endpoints without their secret keys."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_limit
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "List the remotes, of all tenants or of one."

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--tenant-name", help="only this tenant's")
        add_limit(parser)

    def run(self, **options: Any) -> None:
        from control.management.destination_rows import REMOTE_COLUMNS, remote_row
        from control.models import Remote
        from control.services.lookup import get_tenant

        found = Remote.objects.select_related("tenant").order_by("tenant__name", "name")
        if options["tenant_name"] is not None:
            found = found.filter(tenant=get_tenant(options["tenant_name"]))
        self.list_page(options["limit"], found, remote_row, columns=REMOTE_COLUMNS)
