"""Wraps all versions of an encryption key again, which also moves a key into or out of Vault."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_key, key_of
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = (
        "Wrap all versions of an encryption key again, with the newest version of its Vault key or with the current "
        "server key. Objects are not rewritten."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_key(parser)
        place = parser.add_mutually_exclusive_group()
        place.add_argument("--vault-key", metavar="NAME", help="use this transit key of Vault from now on")
        place.add_argument("--without-vault", action="store_true", help="use the server key from now on")

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.management.rows import key_row
        from control.services.accounts import encryption_keys

        deployment = get_deployment()
        key = encryption_keys.rewrap(
            key_of(options),
            vault_key=options["vault_key"],
            without_vault=options["without_vault"],
            key_ring=deployment.key_ring,
            vault=deployment.vault,
            origin=self.origin(options),
        )
        self.show(key_row(key))
