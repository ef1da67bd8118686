"""Deletes a disabled encryption key. All objects encrypted with it become permanently unreadable."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_key, key_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Delete a disabled encryption key for good; the objects it encrypted are lost."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_key(parser)

    def run(self, **options: Any) -> None:
        from control.services.accounts import encryption_keys

        key = key_of(options)
        encryption_keys.delete(key, origin=self.origin(options))
        self.show({"deleted": str(key)})
