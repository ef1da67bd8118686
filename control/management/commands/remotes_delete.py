"""Deletes the record of a remote S3 endpoint. Data at the endpoint is not affected."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Delete a remote; rules that name it fail from then on."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--tenant-name", help="optional if there is only one tenant")
        parser.add_argument("--name", required=True)

    def run(self, **options: Any) -> None:
        from control.services.accounts import remotes
        from control.services.lookup import get_remote

        remote = get_remote(options["name"], tenant_name=options["tenant_name"])
        name = str(remote)
        remotes.delete(remote, origin=self.origin(options))
        self.show({"deleted": name})
