"""Replaces an app's secret and prints the new one once. The old secret stops working within a second."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_app, add_chosen_secret, app_of, chosen_secret
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Replace the client secret of an app; prints the new one once."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_app(parser)
        parser.add_argument("--client-id", help="which credential, where the app has several")
        add_chosen_secret(parser)

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.management.revocation_advice import revocation_advice
        from control.services.accounts import apps

        issued = apps.reset_secret(
            app_of(options),
            access_key=options["client_id"],
            key_ring=get_deployment().key_ring,
            origin=self.origin(options),
            secret_key=chosen_secret(options),
        )
        self.show({"client_id": issued.access_key, "client_secret": issued.secret_key})
        if advice := revocation_advice(issued.credential):
            self.stderr.write(advice)
