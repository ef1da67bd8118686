"""Removes access to a bucket or folder, or withdraws an invitation."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.access_arguments import add_entry, location_of, recipient_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Remove someone's access entry for a bucket or folder. Other entries, grants and policies still apply."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_entry(parser, new_user=False)

    def run(self, **options: Any) -> None:
        from control.services.accounts import bucket_access
        from control.services.lookup import get_bucket

        (bucket, folder), (kind, name) = location_of(options), recipient_of(options)
        entry = bucket_access.find(get_bucket(bucket), bucket_access.RecipientKind(kind), name, folder=folder)
        bucket_access.remove(entry, origin=self.origin(options))
        self.show({"removed": f"{bucket}/{entry.folder}", "recipient_type": kind, "recipient": name})
