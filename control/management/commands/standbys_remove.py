"""Removes a bucket's standby."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Remove a bucket's standby, or cancel its move. The other region deletes its copy in the background."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--bucket", required=True)

    def run(self, **options: Any) -> None:
        from control.services.lookup import get_bucket
        from control.services.standbys import pairing

        standby = pairing.remove(get_bucket(options["bucket"]), origin=self.origin(options))
        self.show({"bucket": standby.bucket.name, "standby": standby.region.name, "state": standby.phase})
        self.stderr.write("`anvil admin standbys list` shows the standby until its copy has been deleted.")
