"""Creates a cluster with this machine as its first node, and serves. With a token, the cluster is a new region."""

from __future__ import annotations

import os
import shlex
from argparse import ArgumentParser
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING

from anvil_durability.cluster.addresses import is_loopback
from anvil_durability.cluster.membership import ClusterError, MembershipRecord
from anvil_site.configuration.option_sources import environment_with_flags
from anvil_site.management.member_command import Flags, MemberCommand, add_ttl_argument, add_wait_argument

if TYPE_CHECKING:
    from anvil_durability.cluster.enrollment import Redemption
    from anvil_durability.node_state.survey import StorageSurvey
    from anvil_durability.storage_layout import StorageLayout
    from anvil_site.configuration.options import Options


class Command(MemberCommand):
    help = (
        "Create a cluster on empty stores or on those of a stopped single node, print the tokens with which other "
        "machines join it, and start the node. Repeating the command restarts the node, as `anvil serve` does. With a "
        "TOKEN, the cluster becomes a further region of the one that has issued it."
    )
    usage = "%(prog)s [TOKEN] [FLAGS]"

    def add_arguments(self, parser: ArgumentParser) -> None:
        source = parser.add_mutually_exclusive_group()
        source.add_argument("token", nargs="?", help="a token from `anvil cluster token --region NAME`")
        source.add_argument(
            "--region-token-file", type=Path, metavar="PATH", help="read TOKEN from this file, or - for standard input"
        )
        add_wait_argument(parser, "the cluster that has issued TOKEN")
        parser.add_argument(
            "--database-nodes", type=int, choices=(3, 5), help="the number of nodes that run the database (default: 3)"
        )
        parser.add_argument(
            "--token-file",
            type=Path,
            action="append",
            metavar="PATH",
            help="write a token to this file instead of printing it; repeat the flag for each machine",
        )
        add_ttl_argument(parser)
        super().add_arguments(parser)

    def check_repetition(self, record: MembershipRecord, flags: Flags) -> None:
        if flags["database_nodes"] not in (None, record.database_nodes):
            raise ClusterError(
                f"The cluster was created with --database-nodes {record.database_nodes}, which is fixed."
            )

    def resume(self, survey: StorageSurvey, flags: Flags) -> None:
        from anvil_site.node.state.reconnection import reconnect_if_new

        if (redemption := self._redemption(flags)) is not None:
            environ = environment_with_flags(os.environ, flags)
            if reconnect_if_new(survey, environ, redemption):
                self.stdout.write(f"Reconnected the node to the cluster {redemption.token.cluster_id}.")

    def primary_store(self, survey: StorageSurvey, flags: Flags) -> StorageLayout:
        from anvil_site.node.cluster.member_stores import layout_for_new_cluster, layout_for_new_region

        return (layout_for_new_region if _has_token(flags) else layout_for_new_cluster)(survey)

    def enroll(self, layout: StorageLayout, options: Options, flags: Flags) -> None:
        from anvil_durability.cluster.enrollment import create_cluster
        from anvil_durability.cluster.shared_values import load_shared_options
        from anvil_site.cluster.shared_options import initial_shared_options

        _require_options_of_node(layout, options, flags)
        redemption = self._redemption(flags)
        candidate = self.candidate(layout, options, flags, redemption.token.endpoints if redemption else ())
        if candidate.missing_programs:
            raise ClusterError(f"This machine cannot run the cluster's database. {candidate.missing_programs}")
        expires_at, files = datetime.now(UTC) + timedelta(seconds=flags["ttl"]), flags["token_file"] or ()
        shared = redemption or initial_shared_options(options, layout)
        tokens = create_cluster(
            candidate, shared, database_nodes=flags["database_nodes"] or 3, expires_at=expires_at, token_files=files
        )
        member = candidate.member
        arguments = [f"--token-file {shlex.quote(str(path))}" for path in files] or [each.encode() for each in tokens]
        needed = "--storage-path and --tls-directory" if options.tls_directory else "--storage-path"
        region = f" as the region {load_shared_options(layout)['REGION']}," if redemption else ""
        lines = [
            f"Created the cluster {tokens[0].cluster_id}{region} with the node {member.name} at {member.address}.",
            *(["Other machines cannot reach this loopback address."] if is_loopback(member.address) else []),
            "It survives the loss of a machine only after two more have joined.",
            f"Run one of these commands on each of them, and add its {needed}:\n",
            *(f"  anvil cluster join {argument}" for argument in arguments),
            f"\nEach token works once, until {expires_at:%Y-%m-%dT%H:%M:%SZ}. `anvil cluster token` creates more.",
        ]
        self.stdout.write("\n".join(lines))

    def _redemption(self, flags: Flags) -> Redemption | None:
        from anvil_durability.cluster.enrollment import Redemption
        from anvil_durability.cluster.tokens import parse_token, read_token_file

        if not _has_token(flags):
            return None
        path = flags["region_token_file"]
        if (token := parse_token(flags["token"]) if path is None else read_token_file(path)) is None:
            raise ClusterError(f"{path} is missing or empty. Create it with `anvil cluster token --region NAME`.")
        return Redemption(token, flags["wait"], self.report)


def _has_token(flags: Flags) -> bool:
    """An empty token counts, because an unset shell variable must not create a separate deployment."""
    return flags["token"] is not None or flags["region_token_file"] is not None


def _require_options_of_node(layout: StorageLayout, options: Options, flags: Flags) -> None:
    """Raise `ClusterError` if an existing node would store a region or keys for its cluster that are not its own."""
    from anvil_site.configuration.option_sources import load_options
    from anvil_site.node.state.recorded_options import key_conflict, read_recorded_options
    from anvil_site.node.state.secret_files import secret_file_variables

    if (recorded := read_recorded_options(layout)) is None:
        return
    if options.region not in (region := recorded.values["REGION"], *recorded.former_regions):
        raise ClusterError(
            f"REGION is {options.region!r} here, but the node on {layout.root} belongs to {region!r}. Set "
            f"REGION={region}. Nothing was changed."
        )
    environ = environment_with_flags(os.environ, flags) | secret_file_variables(layout, options)
    if problem := key_conflict(layout, load_options(environ)):
        raise ClusterError(f"{problem} Nothing was changed.")
