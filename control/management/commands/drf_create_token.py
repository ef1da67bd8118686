"""Replaces Django REST framework's command of this name, which would store a token in plain text."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from django.db import transaction

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Create an unnamed REST token with the rights of the user's role. See `anvil admin tokens create`."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("username")
        parser.add_argument("-r", "--reset", action="store_true", help="first revoke all tokens of the user")

    def run(self, **options: Any) -> None:
        from control.services.accounts import rest_tokens
        from control.services.lookup import get_user

        user, origin = get_user(options["username"]), self.origin(options)
        with transaction.atomic():
            for token in rest_tokens.all_tokens().filter(user=user) if options["reset"] else ():
                rest_tokens.revoke(token, origin=origin)
            issued = rest_tokens.create(user, origin=origin)
        self.stdout.write(f"Generated token {issued.secret} for user {user.username}")
