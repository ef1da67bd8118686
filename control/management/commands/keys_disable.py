"""Disables an encryption key. Within a second, its objects become unreadable until it is enabled again."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_key, key_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Disable an encryption key: its objects can be neither read nor written."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_key(parser)

    def run(self, **options: Any) -> None:
        from control.management.rows import key_row
        from control.services.accounts import encryption_keys, key_deletion

        key = encryption_keys.set_enabled(key_of(options), enabled=False, origin=self.origin(options))
        self.show(key_row(key))
        if warning := key_deletion.disabling_warning(key):
            self.stderr.write(warning)
