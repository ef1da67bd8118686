"""Gives a person, app or provider group access to a bucket or folder."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.access_arguments import add_entry, location_of, recipient_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Give someone access to a bucket or folder, or change the level of the access that they have."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_entry(parser, new_user=True)
        parser.add_argument("--access", choices=("read", "read-write"), default="read", help="default: read")

    def run(self, **options: Any) -> None:
        from control.models import AccessLevel
        from control.services.accounts import bucket_access
        from control.services.lookup import get_bucket

        (bucket, folder), (kind, name) = location_of(options), recipient_of(options)
        given = bucket_access.give(
            get_bucket(bucket),
            bucket_access.RecipientKind(kind),
            name,
            folder=folder,
            level=AccessLevel(options["access"]),
            origin=self.origin(options),
        )
        secrets = {"password": given.password, "invitation_path": given.invitation_path}
        self.show(bucket_access.describe(given.entry) | {field: value for field, value in secrets.items() if value})
        if given.invitation_path:
            self.stderr.write("To get the link, put the console's address in front of the invitation path.")
