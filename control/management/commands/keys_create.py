"""Creates a named encryption key for a tenant's `aws:kms` objects."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Create an encryption key. `aws/s3`, for requests that name none, is made by the first of them."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--tenant-name", help="its tenant; may be left out while there is only one")
        parser.add_argument("--name", required=True)
        parser.add_argument(
            "--vault-key",
            metavar="NAME",
            help="the transit key of Vault that wraps it; default: the server key wraps it",
        )

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.management.rows import key_row
        from control.services.accounts import encryption_keys
        from control.services.lookup import get_tenant_or_only

        tenant = get_tenant_or_only(options["tenant_name"])
        deployment = get_deployment()
        key = encryption_keys.create(
            tenant,
            options["name"],
            key_ring=deployment.key_ring,
            vault=deployment.vault,
            vault_key=options["vault_key"],
            origin=self.origin(options),
        )
        self.show(key_row(key))
