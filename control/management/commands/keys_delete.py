"""Deletes a disabled encryption key that nothing needs."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_key, key_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Delete a disabled encryption key for good. It is refused while a version, upload or bucket needs it."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_key(parser)

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.services.accounts import key_deletion

        key = key_of(options)
        key_deletion.delete(key, region=get_deployment().regional.region, origin=self.origin(options))
        self.show({"deleted": str(key)})
