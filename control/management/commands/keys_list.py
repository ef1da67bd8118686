"""Lists encryption keys without their key material."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_limit
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "List the encryption keys of all tenants, or of one."

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--tenant-name")
        add_limit(parser)

    def run(self, **options: Any) -> None:
        from control.management.rows import KEY_COLUMNS, key_row
        from control.models import EncryptionKey
        from control.services.lookup import get_tenant

        found = EncryptionKey.objects.select_related("tenant").prefetch_related("versions")
        if options["tenant_name"] is not None:
            found = found.filter(tenant=get_tenant(options["tenant_name"]))
        self.list_page(options["limit"], found.order_by("tenant__name", "name"), key_row, columns=KEY_COLUMNS)
