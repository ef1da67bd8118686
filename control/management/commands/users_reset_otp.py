"""Removes the second factor of a console user who has lost it."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Remove a console user's second factor and recovery codes. This ends the user's sessions and REST tokens."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--username", required=True)

    def run(self, **options: Any) -> None:
        from control.management.rows import user_row
        from control.services.accounts import second_factors
        from control.services.lookup import get_user

        self.show(user_row(second_factors.reset(get_user(options["username"]), origin=self.origin(options))))
