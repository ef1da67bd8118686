"""Shows a credential without its secret."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Show a credential."

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--client-id", required=True)

    def run(self, **options: Any) -> None:
        from control.management.rows import credential_row
        from control.services.lookup import get_credential

        self.show(credential_row(get_credential(options["client_id"])))
