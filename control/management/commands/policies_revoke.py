"""Revokes a permission from an app. The change reaches all nodes within a second."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_app, app_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Revoke a grant; action and resource must match exactly."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_app(parser)
        parser.add_argument("--action", required=True, help="as it was granted")
        parser.add_argument("--resource", required=True, help="as it was granted")

    def run(self, **options: Any) -> None:
        from control.services.accounts import grants

        app, action, resource = app_of(options), options["action"], options["resource"]
        grants.revoke(app, action=action, resource=resource, origin=self.origin(options))
        self.show({"revoked": f"{action} on {resource}", "tenant": app.tenant.name, "app": app.name})
