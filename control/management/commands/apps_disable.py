"""Disables an app within a second, preserving its credentials and grants."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_app, app_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Disable an app."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_app(parser)

    def run(self, **options: Any) -> None:
        from control.management.rows import app_row
        from control.services.accounts import apps

        self.show(app_row(apps.set_enabled(app_of(options), enabled=False, origin=self.origin(options))))
