"""Ends all access of a console user."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand
from dataplane.errors import InvalidArgument


class Command(ControlCommand):
    help = "Deactivate a console user, and permanently revoke their keys, sessions, REST tokens and share links."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--username", required=True)
        parser.add_argument(
            "--disable-created-keys",
            action="store_true",
            help="Also disable the keys that the user created or reset for other apps.",
        )

    def run(self, **options: Any) -> None:
        from control.management.rows import user_row
        from control.models import AdminUser, App
        from control.services import user_access
        from control.services.lookup import get_user

        name = options["username"]
        if App.objects.filter(name=name).exists() and not AdminUser.objects.filter(username=name).exists():
            advice = f"this is an app or IAM user, not a console user. Run `anvil admin apps disable {name}`."
            raise InvalidArgument("user", name, advice)
        user, disable = get_user(name), options["disable_created_keys"]
        user = user_access.end_access(user, origin=self.origin(options), disable_created_keys=disable)
        remaining = [key.access_key for key in user_access.created_keys(user)]
        stopped = user_access.replicated_buckets(user)
        self.show(user_row(user) | {"created_keys_still_enabled": remaining, "replication_stopped": stopped})
