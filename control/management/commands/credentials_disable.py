"""Disables a credential within a second. The app's other credentials remain valid."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Disable a credential."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--client-id", required=True)

    def run(self, **options: Any) -> None:
        from control.management.rows import credential_row
        from control.services.accounts import credentials
        from control.services.lookup import get_credential

        credential = get_credential(options["client_id"])
        self.show(credential_row(credentials.set_enabled(credential, enabled=False, origin=self.origin(options))))
