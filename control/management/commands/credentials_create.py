"""Adds a credential to an app and prints it once. This is the first step of a rotation without downtime."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_app, add_chosen_key, app_of, chosen_secret
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Add a credential to an app; prints its client id and client secret once."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_app(parser)
        add_chosen_key(parser)

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.services.accounts import credentials

        issued = credentials.issue(
            app_of(options),
            key_ring=get_deployment().key_ring,
            origin=self.origin(options),
            access_key=options["access_key"],
            secret_key=chosen_secret(options),
        )
        self.show({"client_id": issued.access_key, "client_secret": issued.secret_key})
