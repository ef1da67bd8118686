"""Pauses replication to a remote."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Pause a remote; replication to it waits until it is resumed."
    changes_things = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--tenant-name", required=True)
        parser.add_argument("--name", required=True)

    def run(self, **options: Any) -> None:
        from control.deployment import installed
        from control.management.rows import remote_row
        from control.services.accounts import remotes
        from control.services.lookup import remote_named

        remote = remote_named(options["name"], tenant_name=options["tenant_name"])
        changed = remotes.update(remote, {}, key_ring=installed().key_ring, origin=self.origin(options), paused=True)
        self.show(remote_row(changed))
