"""Deletes a tenant that has no apps or buckets."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Delete a tenant; refused while it has apps, buckets, vector buckets or console users."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--name", required=True)

    def run(self, **options: Any) -> None:
        from control.services.accounts import tenants
        from control.services.lookup import get_tenant

        tenant = get_tenant(options["name"])
        tenants.delete(tenant, origin=self.origin(options))
        self.show({"deleted": tenant.name})
