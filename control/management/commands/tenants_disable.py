"""Disables a tenant. Its credentials stop working within a second, and its data is preserved."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Disable a tenant."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--name", required=True)

    def run(self, **options: Any) -> None:
        from control.management.rows import tenant_row
        from control.services.accounts import tenants
        from control.services.lookup import get_tenant

        tenant = tenants.update(get_tenant(options["name"]), enabled=False, origin=self.origin(options))
        self.show(tenant_row(tenant))
