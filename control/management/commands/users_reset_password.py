"""Sets a new password for a console user."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.commands.users_create import add_password, password_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = (
        "Set a new password for a console user. Without a password one is generated and printed once. "
        "This ends the user's sessions and REST tokens, and keeps the second factor."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--username", required=True)
        add_password(parser)

    def run(self, **options: Any) -> None:
        from control.management.rows import user_row
        from control.services.accounts import admin_users
        from control.services.lookup import get_user

        user = get_user(options["username"])
        password, generated = password_of(options)
        user = admin_users.set_password(user, password=password, origin=self.origin(options))
        self.show(user_row(user) | generated)
