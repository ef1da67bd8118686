"""Revokes join tokens that no machine has used yet."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from django.core.management.base import CommandError

from anvil_durability.cluster.membership import ClusterError
from control.management.output import EXIT_FAILURE, ControlCommand


class Command(ControlCommand):
    help = "Revoke an unused join token. All nodes refuse it at once."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        target = parser.add_mutually_exclusive_group(required=True)
        target.add_argument("token", nargs="?", help="an ID from `anvil cluster list-tokens`, or the token itself")
        target.add_argument("--all", action="store_true", help="revoke all unused tokens")

    def run(self, **given: Any) -> None:
        from anvil_durability.cluster.tokens import parse_token_id
        from control.services.topology import cluster_members

        if given["all"]:
            self.show({"revoked": cluster_members.revoke_unused_tokens(origin=self.origin(given))})
            return
        try:
            token_id = parse_token_id(given["token"])
        except ClusterError as error:
            raise CommandError(str(error), returncode=EXIT_FAILURE) from error
        cluster_members.revoke_token(token_id, origin=self.origin(given))
        self.show({"revoked": [token_id]})
