"""Adds a new version to an encryption key. Objects encrypted with older versions remain readable."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_key, key_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Rotate an encryption key."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_key(parser)

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.management.rows import key_row
        from control.services.accounts import encryption_keys

        deployment = get_deployment()
        key = encryption_keys.rotate(
            key_of(options), key_ring=deployment.key_ring, vault=deployment.vault, origin=self.origin(options)
        )
        self.show(key_row(key))
