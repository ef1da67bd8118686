"""Creates a tenant."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand

BUCKET_LIMIT = 10_000


class Command(ControlCommand):
    help = "Create a tenant."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--name", required=True)
        parser.add_argument("--bucket-limit", type=int, default=BUCKET_LIMIT, help="buckets it may own")
        parser.add_argument("--email", default="", help="email address that can identify it in ACLs")
        parser.add_argument(
            "--inherit-access", action="store_true", help="give it the objects and object ACLs of a deleted namesake"
        )

    def run(self, **options: Any) -> None:
        from control.management.rows import tenant_row
        from control.services.accounts import tenants

        tenant = tenants.create(
            options["name"],
            origin=self.origin(options),
            bucket_limit=options["bucket_limit"],
            email=options["email"],
            inherits=options["inherit_access"],
        )
        self.show(tenant_row(tenant))
