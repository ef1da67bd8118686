"""Sets the combined quota of a tenant's buckets. A quota never blocks deletes."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import QUOTA_OPTIONS, add_limit_options, limit_changes
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Limit the bytes and objects of all buckets of a tenant together."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--name", required=True)
        add_limit_options(parser, QUOTA_OPTIONS)

    def run(self, **options: Any) -> None:
        from control.management.rows import tenant_row
        from control.services.accounts import tenants
        from control.services.lookup import get_tenant

        tenant = get_tenant(options["name"])
        changed = tenants.set_quota(tenant, limit_changes(options, QUOTA_OPTIONS), origin=self.origin(options))
        self.show(tenant_row(changed))
