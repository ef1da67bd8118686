"""Creates a token with which one more machine can join the cluster, or a new region can be added."""

from __future__ import annotations

import os
from argparse import ArgumentParser
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from django.core.management.base import CommandError

from anvil_durability.cluster.membership import ClusterError, ClusterFiles, load_membership, require_membership
from anvil_durability.storage_layout import StorageLayout
from anvil_site.configuration.option_sources import load_options
from anvil_site.management.member_command import add_ttl_argument
from control.management.output import EXIT_FAILURE, EXIT_USAGE, ControlCommand


class Command(ControlCommand):
    help = (
        "Print a token for `anvil cluster join` or, with --region, for `anvil cluster init` at another site. It works "
        "once, and gives its holder all secrets of the cluster."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--region", metavar="NAME", help="add a region of this name instead of a machine")
        parser.add_argument(
            "--replace", action="store_true", help="with --region: let new machines take a region whose own are lost"
        )
        add_ttl_argument(parser)
        parser.add_argument(
            "--token-file", type=Path, metavar="PATH", help="write the token to this file instead of printing it"
        )

    def run(self, **given: Any) -> None:
        from anvil_durability.cluster.tokens import new_token, replaceable_token, secret_digest, write_token_file
        from anvil_durability.node_state.primary_store import find_layout

        if given["replace"] and given["region"] is None:
            raise CommandError("--replace needs --region", returncode=EXIT_USAGE)
        layout, path = find_layout(load_options(os.environ).storage_paths), given["token_file"]
        expires_at = datetime.now(UTC) + timedelta(seconds=given["ttl"])
        try:
            if given["region"] is not None:
                _require_home(layout)
            token = new_token(ClusterFiles(layout), require_membership(layout))
            if path is not None:
                replaceable_token(path)
            remark = self._store(secret_digest(token.secret), expires_at, given)
            if path is not None:
                write_token_file(path, token)
        except ClusterError as error:
            raise CommandError(str(error), returncode=EXIT_FAILURE) from error
        if remark:
            self.stderr.write(remark, style_func=str)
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

    def _store(self, digest: str, expires_at: datetime, given: dict[str, Any]) -> str:
        """Store the token, and return what the operator should know about its use."""
        from control.services.topology import cluster_members, guest_clusters

        region, origin = given["region"], self.origin(given)
        if region is None:
            cluster_members.add_token(digest, expires_at, origin=origin)
            return ""
        return guest_clusters.add_token(digest, expires_at, region, replaces_site=given["replace"], origin=origin) or (
            f"On the first machine of {region}, run `anvil cluster init TOKEN --storage-path PATHS`."
        )


def _require_home(layout: StorageLayout) -> None:
    if (record := load_membership(layout)) is None:
        raise ClusterError(
            f"The node on {layout.root} is not in a self-managed cluster. If it runs its own database, stop it and "
            "start it with `anvil cluster init` and its usual options, which keeps its data. Then repeat this command. "
            "With your own PostgreSQL, a region needs no token: see docs/deploy/regions.md."
        )
    if record.is_guest:
        raise ClusterError("Run this command on a node of the first region, which has the global database.")
