"""Verifies a backup, and reports or repairs missing and corrupt files."""

from __future__ import annotations

import os
import sys
from argparse import ArgumentParser
from collections.abc import Iterable
from typing import Any

from anvil_site.management.backup_command import (
    BackupCommand,
    add_backup_argument,
    run_with_progress,
    target_from_argument,
)
from control.management.output import EXIT_FAILURE


class Command(BackupCommand):
    help = (
        "Read every byte of a backup and name the files that are missing or have changed. The next backup copies "
        "damaged content again. Without --repair it needs no node and no key. Exit 0 if all is intact in the end."
    )

    def arguments(self, parser: ArgumentParser) -> None:
        super().arguments(parser)
        add_backup_argument(parser)
        parser.add_argument(
            "--repair", action="store_true", help="copy damaged content again now; run it on a node that owns PLACE"
        )

    def run(self, **given: Any) -> None:
        from anvil_durability.backup.manifest import select_manifest
        from anvil_durability.backup.progress import BackupProgress
        from anvil_durability.backup.verify import verify

        target, progress = target_from_argument(given["target"]), BackupProgress()
        manifest = select_manifest(target, given["backup"])
        findings: Iterable[str] = verify(target, manifest, progress)
        damaged = repaired = 0
        if given["repair"]:
            from anvil_durability.backup.affected_objects import describe_affected_objects
            from anvil_durability.backup.repair import repair
            from anvil_site.configuration.option_sources import load_options
            from anvil_site.node.features.backups import backup_source

            source = backup_source(load_options(os.environ))
            outcome = run_with_progress(repair(source, target, manifest, progress), progress)
            findings, repaired = outcome.problems, outcome.repaired
            for message in describe_affected_objects(source.options, target, manifest, outcome.lost_blobs):
                self.stderr.write(message)
        for finding in findings:
            damaged += 1
            self.stderr.write(finding)
        self.show(
            {
                "backup": manifest.id,
                "rows": progress.rows,
                "blobs": progress.blobs,
                "bytes": progress.bytes,
                "damaged": damaged,
                "repaired": repaired,
                **self.report_vault_keys(target, manifest.id),
            }
        )
        if damaged:
            if not given["repair"]:
                self.stderr.write(
                    "Add --repair to copy content again and to name the objects that remain affected. "
                    "Damaged metadata needs a new backup."
                )
            sys.exit(EXIT_FAILURE)
