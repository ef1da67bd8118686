"""Lists REST tokens without their secrets."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_limit
from control.management.output import ControlCommand

COLUMNS = ("username", "name", "scope", "created_at", "expires_at", "last_used_at")


class Command(ControlCommand):
    help = "List the REST tokens of all console users, or of one."

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--username")
        add_limit(parser)

    def run(self, **options: Any) -> None:
        from control.services.accounts import rest_tokens
        from control.services.lookup import get_user

        found = rest_tokens.all_tokens().order_by("user__username", "name")
        if options["username"] is not None:
            found = found.filter(user=get_user(options["username"]))
        self.list_page(options["limit"], found, rest_tokens.describe, columns=COLUMNS)
