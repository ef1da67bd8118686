"""Creates a REST token and prints it once."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand

SCOPES = ("read", "onboard", "admin")


class Command(ControlCommand):
    help = "Create a REST token for a console user, and print it once."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--name", required=True)
        parser.add_argument("--username", required=True)
        parser.add_argument("--scope", choices=SCOPES, required=True, help="at most what the user's role allows")
        parser.add_argument(
            "--ttl", type=int, metavar="SECONDS", help="how long it is valid (default: 90 days; at most 365 days)"
        )

    def run(self, **options: Any) -> None:
        from control.models import TokenScope
        from control.services.accounts import rest_tokens
        from control.services.lookup import get_user

        issued = rest_tokens.create(
            get_user(options["username"]),
            name=options["name"],
            scope=TokenScope(options["scope"]),
            seconds=options["ttl"],
            origin=self.origin(options),
        )
        self.show({"token": issued.secret, **rest_tokens.describe(issued.token)})
