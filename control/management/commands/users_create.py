"""Creates a user who can sign in to the console and the REST API."""

from __future__ import annotations

import secrets
from argparse import ArgumentParser
from typing import Any

from anvil.s3.text_files import read_secret_line
from control.management.output import ControlCommand
from dataplane.errors import InvalidArgument

ROLES = ("SuperAdmin", "ReadOnlyViewer", "Onboarder", "TenantAdmin", "Member")
PASSWORD_LIMIT_CHARACTERS = 1_024


class Command(ControlCommand):
    help = "Create a console user. Without a password one is generated and printed once."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--username", required=True)
        parser.add_argument("--email", default="")
        parser.add_argument("--role", choices=ROLES, required=True)
        parser.add_argument("--tenant-name", help="the tenant of a TenantAdmin or Member")
        add_password(parser)

    def run(self, **options: Any) -> None:
        from control.management.rows import user_row
        from control.models import Role
        from control.services.accounts import admin_users
        from control.services.lookup import get_tenant

        password, generated = password_of(options)
        user = admin_users.create(
            options["username"],
            email=options["email"],
            password=password,
            role=Role(options["role"]),
            tenant=get_tenant(options["tenant_name"]) if options["tenant_name"] else None,
            origin=self.origin(options),
        )
        self.show(user_row(user) | generated)


def add_password(parser: ArgumentParser) -> None:
    password = parser.add_mutually_exclusive_group()
    password.add_argument("--password", help="other users of this machine can see it; --password-stdin is safer")
    password.add_argument("--password-stdin", action="store_true", help="read the password from standard input")


def password_of(options: dict[str, Any]) -> tuple[str, dict[str, str]]:
    """Return the password, and the output field that shows it if it was generated."""
    if options["password_stdin"]:
        return _password_from_stdin(), {}
    if options["password"] is not None:
        return options["password"], {}
    password = secrets.token_urlsafe(18)
    return password, {"password": password}


def _password_from_stdin() -> str:
    password = read_secret_line()
    if len(password) > PASSWORD_LIMIT_CHARACTERS:
        raise InvalidArgument("password", "(hidden)", f"at most {PASSWORD_LIMIT_CHARACTERS} characters are allowed.")
    return password
