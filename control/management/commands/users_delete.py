"""Deletes a console user. The last active super admin cannot be deleted."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Delete a console user."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--username", required=True)

    def run(self, **options: Any) -> None:
        from control.services.accounts import admin_users
        from control.services.lookup import get_user

        user = get_user(options["username"])
        admin_users.delete(user, origin=self.origin(options))
        self.show({"deleted": user.username})
