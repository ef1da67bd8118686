"""Verifies a backup, and reports or repairs missing and corrupt files."""

from __future__ import annotations

import os
import sys
from argparse import ArgumentParser
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from anvil_site.management.backup_command import (
    BackupCommand,
    add_backup_argument,
    run_with_progress,
    target_from_argument,
)
from control.management.output import EXIT_FAILURE

if TYPE_CHECKING:
    from anvil_durability.backup.manifest import Manifest
    from anvil_durability.backup.targets.base import BackupTarget
    from anvil_site.configuration.options import Options


class Command(BackupCommand):
    help = (
        "Read every byte of a backup and name the files that are missing or have changed. The next backup copies "
        "damaged content again. It also checks that the server key that is given, or else the node's, opens the "
        "backup. Without --repair it needs no node. Exit 0 if all is intact in the end and the key opens the backup."
    )

    def arguments(self, parser: ArgumentParser) -> None:
        super().arguments(parser)
        add_backup_argument(parser)
        parser.add_argument(
            "--repair", action="store_true", help="copy damaged content again now; run it on a node that owns PLACE"
        )
        parser.add_argument(
            "--without-key", action="store_true", help="exit 0 for intact files even if there is no server key to check"
        )

    def run(self, **given: Any) -> None:
        from anvil_durability.backup.manifest import select_manifest
        from anvil_durability.backup.progress import BackupProgress
        from anvil_durability.backup.verify import verify
        from anvil_site.management.backup_keys import KeyResult, LocalKeys

        target, progress = target_from_argument(given["target"]), BackupProgress()
        manifest = select_manifest(target, given["backup"])
        lost: list[str] = []
        findings: Iterable[str] = verify(target, manifest, progress, lost.append)
        damaged = repaired = 0
        if given["repair"]:
            from anvil_durability.backup.repair import repair
            from anvil_site.configuration.option_sources import load_options
            from anvil_site.node.features.storage.backups import backup_source

            source = backup_source(load_options(os.environ))
            outcome = run_with_progress(repair(source, target, manifest, progress), progress)
            findings, repaired, lost = outcome.problems, outcome.repaired, outcome.lost_blobs
        for finding in findings:
            damaged += 1
            self.stderr.write(finding)
        keys = LocalKeys()
        key_report = keys.check_backup(target, manifest)
        for message in _affected_objects(keys.options, target, manifest, lost) if lost else ():
            self.stderr.write(message)
        self.show(
            {
                "backup": manifest.id,
                "rows": progress.rows,
                "blobs": progress.blobs,
                "bytes": progress.bytes,
                "damaged": damaged,
                "repaired": repaired,
                **self.report_vault_keys(target, manifest.id),
                "server_key": key_report.result.value,
            }
        )
        lacks_key = key_report.result is KeyResult.NOT_CHECKED and not given["without_key"]
        has_key_problem = lacks_key or key_report.result is KeyResult.WRONG
        self.stderr.write(key_report.message, style_func=None if has_key_problem else str)
        if lacks_key:
            self.stderr.write("To check only the files, add --without-key.")
        if damaged and not given["repair"]:
            self.stderr.write("Add --repair to copy content again. Damaged metadata needs a new backup.")
        if damaged or has_key_problem:
            sys.exit(EXIT_FAILURE)


def _affected_objects(
    options: Options | None, target: BackupTarget, manifest: Manifest, blob_ids: list[str]
) -> list[str]:
    """Name the objects that need these blobs if `options` have the server key. No database is opened."""
    from anvil_durability.backup.affected_objects import describe_affected_objects
    from anvil_durability.backup.server_keys import first_unusable_key
    from dataplane.errors import DomainError

    if options is not None:
        current_id, keys = options.secret_keys
        known = {key_id: check for key_id, check in manifest.keys.items() if key_id in keys}
        try:
            if first_unusable_key(known, current_id, keys, manifest.id) is None:
                return describe_affected_objects(options, target, manifest, blob_ids)
        except DomainError as error:
            return [f"The affected objects cannot be named: {error}"]
    return [
        "The names of the affected objects are encrypted. To see them, run this command on a node of the deployment, "
        "or set ANVIL_SECRET_ENCRYPTION_KEY to its server key."
    ]
