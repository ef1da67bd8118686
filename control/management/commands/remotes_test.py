"""Tests a remote."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Test that a remote accepts its key and has the buckets that rules name."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--tenant-name", help="optional if there is only one tenant")
        parser.add_argument("--name", required=True)

    def run(self, **options: Any) -> None:
        from control.management.destination_rows import remote_row
        from control.services import destination_health
        from control.services.lookup import get_remote

        remote = get_remote(options["name"], tenant_name=options["tenant_name"])
        destination_health.check(remote, request_id=options["request_id"])
        self.show(remote_row(remote))
