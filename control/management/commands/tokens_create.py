"""Creates a REST token and prints it once."""

from __future__ import annotations

from argparse import ArgumentParser, ArgumentTypeError
from typing import Any

from control.management.output import ControlCommand
from dataplane.runtime.durations import parse_duration

SCOPES = ("read", "onboard", "admin")


def _seconds(text: str) -> int:
    try:
        return round(parse_duration(f"{text}s" if text.isdecimal() else text))
    except ValueError as error:
        raise ArgumentTypeError(f"{text!r} {error}") from None


class Command(ControlCommand):
    help = "Create a REST token for a console user, and print it once."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--name", required=True)
        parser.add_argument("--username", required=True)
        parser.add_argument("--scope", choices=SCOPES, required=True, help="at most what the user's role allows")
        parser.add_argument(
            "--ttl", type=_seconds, help="how long it is valid: seconds, or such as 30d (default: 90d; at most 365d)"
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
