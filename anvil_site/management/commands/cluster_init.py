"""Creates a cluster with this machine as its first node, and serves."""

from __future__ import annotations

import os
import shlex
from argparse import ArgumentParser
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING

from anvil_durability.cluster.addresses import is_loopback
from anvil_durability.cluster.membership import ClusterError, MembershipRecord
from anvil_site.management.member_command import Flags, MemberCommand, add_ttl_argument

if TYPE_CHECKING:
    from anvil_durability.node_state.survey import StorageSurvey
    from anvil_durability.storage_layout import StorageLayout
    from anvil_site.configuration.options import Options


class Command(MemberCommand):
    help = (
        "Create a cluster on empty stores or on those of a stopped single node, print the tokens with which other "
        "machines join it, and start the node. Repeating the command restarts the node, as `anvil serve` does."
    )

    def add_arguments(self, parser: ArgumentParser) -> None:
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

    def primary_store(self, survey: StorageSurvey) -> StorageLayout:
        from anvil_site.node.cluster.member_stores import layout_for_new_cluster

        return layout_for_new_cluster(survey)

    def enroll(self, layout: StorageLayout, options: Options, flags: Flags) -> None:
        from anvil_durability.cluster.enrollment import create_cluster
        from anvil_site.cluster.shared_options import initial_shared_options

        _require_options_of_node(layout, options, flags)
        candidate = self.candidate(layout, options, flags)
        if candidate.missing_programs:
            raise ClusterError(f"This machine cannot run the cluster's database. {candidate.missing_programs}")
        expires_at, files = datetime.now(UTC) + timedelta(seconds=flags["ttl"]), flags["token_file"] or ()
        shared = initial_shared_options(options, layout)
        tokens = create_cluster(
            candidate, shared, database_nodes=flags["database_nodes"] or 3, expires_at=expires_at, token_files=files
        )
        member = candidate.member
        arguments = [f"--token-file {shlex.quote(str(path))}" for path in files] or [each.encode() for each in tokens]
        needed = "--storage-path and --tls-directory" if options.tls_directory else "--storage-path"
        lines = [
            f"Created the cluster {tokens[0].cluster_id} with the node {member.name} at {member.address}.",
            *(["Other machines cannot reach this loopback address."] if is_loopback(member.address) else []),
            "It survives the loss of a machine only after two more have joined.",
            f"Run one of these commands on each of them, and add its {needed}:\n",
            *(f"  anvil cluster join {argument}" for argument in arguments),
            f"\nEach token works once, until {expires_at:%Y-%m-%dT%H:%M:%SZ}. `anvil cluster token` creates more.",
        ]
        self.stdout.write("\n".join(lines))


def _require_options_of_node(layout: StorageLayout, options: Options, flags: Flags) -> None:
    """Raise `ClusterError` if an existing node would store a region or keys for its cluster that are not its own."""
    from anvil_site.configuration.option_sources import environment_with_flags, load_options
    from anvil_site.node.state.recorded_options import key_conflict, read_recorded_options
    from anvil_site.node.state.secret_files import secret_file_variables

    if (recorded := read_recorded_options(layout)) is None:
        return
    if options.region != (region := recorded.values["REGION"]):
        raise ClusterError(
            f"REGION is {options.region!r} here, but the node on {layout.root} belongs to {region!r}. Set "
            f"REGION={region}. Nothing was changed."
        )
    environ = environment_with_flags(os.environ, flags) | secret_file_variables(layout, options)
    if problem := key_conflict(layout, load_options(environ)):
        raise ClusterError(f"{problem} Nothing was changed.")
