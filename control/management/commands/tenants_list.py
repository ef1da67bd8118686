"""Lists the tenants."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_limit
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "List the tenants."

    def arguments(self, parser: ArgumentParser) -> None:
        add_limit(parser)

    def run(self, **options: Any) -> None:
        from control.management.rows import TENANT_COLUMNS, tenant_row
        from control.models import Tenant

        self.list_page(options["limit"], Tenant.objects.order_by("name"), tenant_row, columns=TENANT_COLUMNS)
