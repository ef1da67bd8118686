"""Grants a permission to an app. The command is idempotent and takes effect on all nodes within a second."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_app, app_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Grant an app an action on a resource of its tenant."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_app(parser)
        parser.add_argument("--action", required=True, help="e.g. object:read, object:* or *")
        parser.add_argument(
            "--resource", required=True, help="BUCKET, BUCKET/* for its objects, a prefix ending in *, or *"
        )

    def run(self, **options: Any) -> None:
        from control.management.rows import grant_row
        from control.services.accounts import grant_checks, grants

        grant, _ = grants.grant(
            app_of(options), action=options["action"], resource=options["resource"], origin=self.origin(options)
        )
        self.show(grant_row(grant))
        if caution := grant_checks.caution(grant.action, grant.resource):
            self.stderr.write(caution)
