"""Sets a tenant's rate limits per node. Excess requests receive 503 SlowDown."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any, Final

from control.management.arguments import add_limit_options, limit_changes
from control.management.output import ControlCommand

FIELDS: Final = {
    "requests_per_second": "on average, of a node",
    "request_burst": "burst size; default: the requests of one second",
    "parallel_requests": "at the same time, of a node",
    "upload_bytes_per_second": "per node, for example 100MiB; faster uploads are throttled",
    "download_bytes_per_second": "likewise for downloads",
}


class Command(ControlCommand):
    help = "Limit the requests and bytes a second of a tenant."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--name", required=True)
        add_limit_options(parser, FIELDS)

    def run(self, **options: Any) -> None:
        from control.management.rows import tenant_row
        from control.services.accounts import tenants
        from control.services.lookup import get_tenant

        tenant = get_tenant(options["name"])
        changed = tenants.set_rates(tenant, limit_changes(options, FIELDS), origin=self.origin(options))
        self.show(tenant_row(changed))
