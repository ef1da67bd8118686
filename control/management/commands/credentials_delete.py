"""Deletes a credential, which stops working within a second. The app's other credentials remain valid."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Delete a credential."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--client-id", required=True)

    def run(self, **options: Any) -> None:
        from control.management.revocation_advice import revocation_advice
        from control.services.accounts import credentials
        from control.services.lookup import get_credential

        credential = get_credential(options["client_id"])
        credentials.delete(credential, origin=self.origin(options))
        self.show({"deleted": credential.access_key})
        if advice := revocation_advice(credential):
            self.stderr.write(advice)
