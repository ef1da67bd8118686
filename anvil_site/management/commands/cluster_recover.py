"""Lets one node continue with the cluster's database after the majority of the database nodes is lost."""

from __future__ import annotations

import json
import os
from argparse import ArgumentParser
from collections.abc import Iterator, Sequence
from typing import Any

from django.core.management.base import CommandError

from control.management.output import EXIT_FAILURE, EXIT_USAGE, ControlCommand, Row


class Command(ControlCommand):
    help = (
        "Continue from the newest copy or mirror of the database, after most database nodes or their drives are lost. "
        "The command names the node that has it. Run it on that node while it is stopped, then start it. Writes that "
        "only the lost drives had are lost. Without --accept-data-loss, it lists the objects that have too few "
        "shards left."
    )

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument(
            "--accept-data-loss", action="store_true", help="confirm the recovery; without it, nothing is changed"
        )
        parser.add_argument(
            "--from-snapshot",
            action="store_true",
            help="no node has a usable copy: start an empty database that `anvil recover` fills",
        )

    def run(self, **given: Any) -> None:
        from anvil_durability.cluster.membership import ClusterError
        from anvil_durability.databases.binaries import EmbeddedPostgresError, select_binaries
        from anvil_durability.snapshots.local_files import find_stores
        from anvil_durability.snapshots.reader import LocalShardFiles, finished_prefixes
        from anvil_durability.storage_layout import StorageError
        from anvil_site.configuration.option_definition import InvalidOptions
        from anvil_site.configuration.option_sources import load_options
        from anvil_site.node.state.majority_loss import prepare_takeover

        from_snapshot = given["from_snapshot"]
        try:
            options = load_options(os.environ)
            select_binaries(options.embedded_database_binaries)
            paths = options.storage_paths
            if from_snapshot and not finished_prefixes(LocalShardFiles(find_stores(paths)[0])):
                raise ClusterError(
                    "The stores in STORAGE_PATH hold no metadata snapshot. Omit --from-snapshot to look for a copy or "
                    "mirror. If there is none, use another database node, or restore a backup "
                    "(docs/operate/back-up.md)."
                )
            name, source = prepare_takeover(
                paths,
                from_snapshot=from_snapshot,
                is_confirmed=given["accept_data_loss"],
                notify=lambda text: self.stderr.write(text, style_func=str),
                show_lost=self._show_lost,
            )
        except InvalidOptions as error:
            raise CommandError(str(error), returncode=EXIT_USAGE) from error
        except BrokenPipeError:
            raise
        except (ClusterError, EmbeddedPostgresError, StorageError, OSError) as error:
            raise CommandError(str(error), returncode=EXIT_FAILURE) from error
        self.show({"database_nodes": [name], "source": source})
        following = "run `anvil recover` on every node" if from_snapshot else "replace the lost drives or nodes"
        self.stderr.write(
            f"Start this node with `anvil serve` now, and recover no other. Then {following}.", style_func=str
        )

    def _show_lost(self, pages: Iterator[Sequence[Row]]) -> None:
        if self._format != "json":
            for page in pages:
                self.list(page, columns=("state", "bucket", "key", "version", "upload"))
            return
        self.stdout.write("[", ending="")
        for number, row in enumerate(row for page in pages for row in page):
            self.stdout.write((", " if number else "") + json.dumps(row, ensure_ascii=False), ending="")
        self.stdout.write("]")
