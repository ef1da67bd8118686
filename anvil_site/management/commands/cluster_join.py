"""Joins this machine to a cluster with a token, and serves."""

from __future__ import annotations

import time
from argparse import ArgumentParser
from pathlib import Path
from typing import TYPE_CHECKING

from django.core.management.base import CommandError

from anvil_durability.cluster.membership import ClusterError, MembershipRecord
from anvil_site.management.member_command import Flags, MemberCommand, add_wait_argument
from control.management.output import EXIT_USAGE

if TYPE_CHECKING:
    from anvil_durability.cluster.tokens import JoinToken
    from anvil_durability.node_state.survey import StorageSurvey
    from anvil_durability.storage_layout import StorageLayout
    from anvil_site.configuration.options import Options

_POLL_SECONDS = 0.2


class Command(MemberCommand):
    help = (
        "Join a cluster with empty stores and start the node. Repeating the command resumes an interrupted join, or "
        "restarts the node as `anvil serve` does."
    )
    usage = "%(prog)s [TOKEN] [FLAGS]"

    def add_arguments(self, parser: ArgumentParser) -> None:
        source = parser.add_mutually_exclusive_group()
        source.add_argument("token", nargs="?", help="a token from `anvil cluster init` or `anvil cluster token`")
        source.add_argument(
            "--token-file", type=Path, metavar="PATH", help="read the token from this file, or - for standard input"
        )
        add_wait_argument(parser, "the token file, and then for the cluster")
        super().add_arguments(parser)

    def check_repetition(self, record: MembershipRecord, flags: Flags) -> None:
        if (token := _given_token(flags)) is not None and token.cluster_id != record.cluster_id:
            raise ClusterError(
                f"The join token belongs to another cluster: it is for {token.cluster_id}, but these stores are in "
                f"{record.cluster_id}. Start the node with `anvil serve`, or pass empty storage paths."
            )

    def primary_store(self, survey: StorageSurvey, flags: Flags) -> StorageLayout:
        from anvil_site.node.cluster.member_stores import layout_for_joining

        return layout_for_joining(survey)

    def enroll(self, layout: StorageLayout, options: Options, flags: Flags) -> None:
        from anvil_durability.cluster.enrollment import join_cluster

        token = _given_token(flags) or self._wait_for_token(flags)
        candidate = self.candidate(layout, options, flags, token.endpoints)
        record = join_cluster(candidate, token, wait_seconds=flags["wait"], report=self.report)
        node = record.node
        self.stdout.write(
            f"Joined the cluster {record.cluster_id} as the {record.role} node {node.name} at {node.address}."
        )

    def _wait_for_token(self, flags: Flags) -> JoinToken:
        path, deadline = flags["token_file"], time.monotonic() + flags["wait"]
        if path is None or str(path) == "-":
            message = "A join token is required. `anvil cluster token` prints one on any node of the cluster."
            raise CommandError(message, returncode=EXIT_USAGE)
        self.report(f"Waiting for a token in {path}.")
        while (token := _given_token(flags)) is None:
            if time.monotonic() >= deadline:
                raise ClusterError(f"{path} is missing or empty. Create it with `anvil cluster token --token-file`.")
            time.sleep(_POLL_SECONDS)
        return token


def _given_token(flags: Flags) -> JoinToken | None:
    from anvil_durability.cluster.tokens import parse_token, read_token_file

    if flags["token_file"] is not None:
        return read_token_file(flags["token_file"])
    return parse_token(flags["token"]) if flags["token"] else None
