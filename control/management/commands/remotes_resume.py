"""Resumes replication to a paused remote."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Resume a paused remote and send the changes that wait for it."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--tenant-name", help="optional if there is only one tenant")
        parser.add_argument("--name", required=True)

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.management.destination_rows import remote_row
        from control.services.accounts import remotes
        from control.services.lookup import get_remote

        remote = get_remote(options["name"], tenant_name=options["tenant_name"])
        changed = remotes.update(
            remote, {}, key_ring=get_deployment().key_ring, origin=self.origin(options), paused=False
        )
        self.show(remote_row(changed))
