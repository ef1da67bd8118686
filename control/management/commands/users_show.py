"""Shows one user of the console."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Show a console user."

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--username", required=True)

    def run(self, **options: Any) -> None:
        from control.management.rows import user_row
        from control.services.lookup import get_user

        self.show(user_row(get_user(options["username"])))
