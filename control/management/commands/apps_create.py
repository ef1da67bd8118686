"""Creates an app and prints its client ID and secret. The secret is shown only once."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_chosen_key, chosen_secret
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Create an app; prints its client id (S3 access key) and client secret (S3 secret key) once."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--tenant-name", help="optional if there is only one tenant")
        parser.add_argument("--app-name", required=True)
        add_chosen_key(parser)

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.services.accounts import apps
        from control.services.lookup import get_tenant_or_only

        issued = apps.create(
            get_tenant_or_only(options["tenant_name"]),
            options["app_name"],
            key_ring=get_deployment().key_ring,
            origin=self.origin(options),
            access_key=options["access_key"],
            secret_key=chosen_secret(options),
        )
        self.show({"client_id": issued.access_key, "client_secret": issued.secret_key})
