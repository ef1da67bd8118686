"""Backs up both databases and the content of all objects while the nodes run."""

from __future__ import annotations

import os
import sys
from argparse import ArgumentParser
from typing import Any

from anvil_site.management.backup_command import (
    BackupCommand,
    add_adopt_argument,
    location_from_argument,
    run_with_progress,
)
from control.management.arguments import limit
from control.management.output import EXIT_FAILURE


class Command(BackupCommand):
    help = (
        "Back up everything while the nodes run, as of one instant. Content that PLACE has already is not copied "
        "again. Keep the server key (ANVIL_SECRET_ENCRYPTION_KEY) elsewhere: without it nothing can be restored. Exit "
        "1 if objects were unreadable, damage remains, or PLACE is not mounted, belongs to another deployment or has "
        "a lifecycle rule that expires or archives its files."
    )

    def arguments(self, parser: ArgumentParser) -> None:
        super().arguments(parser)
        parser.add_argument("--keep", type=limit, metavar="N", help="then remove all backups but the newest N")
        parser.add_argument(
            "--verify", action="store_true", help="read the new backup again and repair it, before any is removed"
        )
        add_adopt_argument(parser)
        parser.add_argument(
            "--accept-folder",
            action="store_true",
            help="use a folder although its earlier backups are gone, or its mount point has nothing mounted",
        )

    def run(self, **given: Any) -> None:
        from anvil_durability.backup.create import create
        from anvil_durability.backup.progress import BackupProgress
        from anvil_durability.backup.retention import Retention
        from anvil_durability.backup.targets.locations import open_target
        from anvil_site.configuration.option_sources import load_options
        from anvil_site.node.features.storage.backups import backup_source

        place = location_from_argument(given["target"])
        target, progress = open_target(place), BackupProgress()
        keep = None if given["keep"] is None else Retention(given["keep"])
        source = backup_source(load_options(os.environ))
        result = run_with_progress(
            create(
                source,
                target,
                progress,
                keep=keep,
                verify=given["verify"],
                adopt=given["adopt"],
                accept_folder=given["accept_folder"],
                place=place,
            ),
            progress,
        )
        manifest = result.manifest
        self.show(
            {
                "backup": manifest.id,
                "deployment": result.deployment,
                "instant": manifest.instant,
                "rows": progress.rows,
                "blobs": manifest.blobs["rows"],
                "blobs_written": progress.blobs,
                "bytes_written": progress.bytes,
                "repaired": result.repaired,
                "unreadable": manifest.unreadable,
                "removed": result.removed,
                "foreign": result.foreign,
                "server_keys": sorted(manifest.keys),
                **self.report_vault_keys(target, manifest.id),
            }
        )
        for problem in (*result.problems, *result.affected_objects):
            self.stderr.write(problem)
        if result.spared:
            self.stderr.write(
                f"These backups are kept beyond --keep, because newer ones lack content: {', '.join(result.spared)}."
            )
        if result.foreign and given["keep"] is not None:
            self.stderr.write("Backups that are not known to be from this deployment are kept; --adopt includes them.")
        if manifest.unreadable or result.problems:
            sys.exit(EXIT_FAILURE)
