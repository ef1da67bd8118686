"""Confines a tenant to some regions, or lifts that."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Choose the regions in which a tenant may keep data; refused while it has any elsewhere."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--name", required=True)
        choice = parser.add_mutually_exclusive_group(required=True)
        choice.add_argument("--region", nargs="+", action="extend", help="all the regions that it may use")
        choice.add_argument("--all", action="store_true", help="allow every region, also future ones")

    def run(self, **options: Any) -> None:
        from control.management.rows import tenant_row
        from control.services.lookup import get_tenant
        from control.services.tenancy import confinement

        tenant = confinement.set_regions(get_tenant(options["name"]), options["region"], origin=self.origin(options))
        self.show(tenant_row(tenant))
