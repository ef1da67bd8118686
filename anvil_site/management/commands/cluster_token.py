"""Creates a token with which one more machine can join the cluster."""

from __future__ import annotations

import os
from argparse import ArgumentParser
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from django.core.management.base import CommandError

from anvil_durability.cluster.membership import ClusterError, ClusterFiles, require_membership
from anvil_site.configuration.option_sources import load_options
from anvil_site.management.member_command import add_ttl_argument
from control.management.output import EXIT_FAILURE, ControlCommand


class Command(ControlCommand):
    help = "Print a token for `anvil cluster join`. It works once, and gives its holder all secrets of the cluster."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        add_ttl_argument(parser)
        parser.add_argument(
            "--token-file", type=Path, metavar="PATH", help="write the token to this file instead of printing it"
        )

    def run(self, **given: Any) -> None:
        from anvil_durability.cluster.tokens import new_token, replaceable_token, secret_digest, write_token_file
        from anvil_durability.node_state.primary_store import find_layout
        from control.services.topology.cluster_members import add_token

        layout, path = find_layout(load_options(os.environ).storage_paths), given["token_file"]
        expires_at = datetime.now(UTC) + timedelta(seconds=given["ttl"])
        try:
            token = new_token(ClusterFiles(layout), require_membership(layout))
            if path is not None:
                replaceable_token(path)
            add_token(secret_digest(token.secret), expires_at, origin=self.origin(given))
            if path is not None:
                write_token_file(path, token)
        except ClusterError as error:
            raise CommandError(str(error), returncode=EXIT_FAILURE) from error
        if given["format"] != "table":
            self.show(
                {
                    "token": None if path else token.encode(),
                    "cluster": token.cluster_id,
                    "expires_at": expires_at,
                    "id": token.id,
                }
            )
            return
        if path is None:
            self.stdout.write(token.encode())
        self.stderr.write(
            f"The token works once, until {expires_at:%Y-%m-%dT%H:%M:%SZ}. Its ID is {token.id}.", style_func=str
        )
