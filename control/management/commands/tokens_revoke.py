"""Revokes a REST token."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Revoke a REST token, and the tokens that were created with it."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--name", required=True)
        parser.add_argument("--username", required=True)

    def run(self, **options: Any) -> None:
        from control.services.accounts import rest_tokens
        from control.services.lookup import get_user

        token = rest_tokens.find(get_user(options["username"]), options["name"])
        rest_tokens.revoke(token, origin=self.origin(options))
        self.show({"revoked": str(token)})
