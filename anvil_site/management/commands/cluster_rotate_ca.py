"""Replaces the certificate authority of a cluster that manages its own database."""

from __future__ import annotations

import os
from argparse import ArgumentParser
from functools import partial
from typing import Any

from django.core.management.base import CommandError

from anvil_durability.cluster.membership import ClusterError, ClusterFiles
from anvil_site.configuration import option_kinds as kinds
from anvil_site.configuration.option_sources import load_options
from anvil_site.management.member_command import argument_type
from control.management.output import EXIT_FAILURE, ControlCommand


class Command(ControlCommand):
    help = (
        "Replace the cluster's certificate authority and the certificates of all nodes while they serve, and revoke "
        "unused join tokens. Repeating the command continues an interrupted rotation."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument(
            "--wait",
            type=argument_type(kinds.seconds(0, 86400).parse),
            default=600.0,
            metavar="SECONDS",
            help="how long to wait for the nodes (default: 600)",
        )

    def run(self, **given: Any) -> None:
        from anvil_durability.cluster.certificates import certificate_fingerprint, load_certificate
        from anvil_durability.node_state.primary_store import find_layout
        from anvil_site.cluster.authority_rotation import AuthorityRotation

        layout, report = find_layout(load_options(os.environ).storage_paths), partial(self.stderr.write, style_func=str)
        try:
            rotation = AuthorityRotation(layout, self.origin(given), report)
            rotation.run(given["wait"])
        except ClusterError as error:
            raise CommandError(str(error), returncode=EXIT_FAILURE) from error
        authority = certificate_fingerprint(load_certificate(ClusterFiles(layout).ca_certificate)).hex()
        self.show({"authority": authority, "absent_nodes": rotation.absent, "revoked_tokens": rotation.revoked_tokens})
        if rotation.absent:
            report("The absent nodes get their new certificates when they return, if they run this version or later.")
