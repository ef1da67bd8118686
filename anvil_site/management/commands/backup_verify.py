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
        for message in _affected_objects(target, manifest, lost) if lost else ():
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
            }
        )
        if damaged:
            if not given["repair"]:
                self.stderr.write("Add --repair to copy content again. Damaged metadata needs a new backup.")
            sys.exit(EXIT_FAILURE)


def _affected_objects(target: BackupTarget, manifest: Manifest, blob_ids: list[str]) -> list[str]:
    """Name the objects that need these blobs if this machine has the server key. No database is opened."""
    from anvil_durability.backup.affected_objects import describe_affected_objects
    from anvil_durability.backup.server_keys import first_unusable_key
    from anvil_durability.node_state.primary_store import find_layout
    from anvil_durability.storage_layout import StorageError
    from anvil_site.configuration.option_definition import InvalidOptions
    from anvil_site.configuration.option_sources import load_options
    from anvil_site.node.cluster.member_stores import variables_for_command
    from dataplane.errors import DomainError

    try:
        environ = {**os.environ, **variables_for_command(os.environ)}
        options = load_options(environ)
        if options.secret_encryption_key is None:
            key_file = find_layout(options.storage_paths).secret_encryption_key
            options = load_options(environ | {"ANVIL_SECRET_ENCRYPTION_KEY_FILE": str(key_file)})
        current_id, keys = options.secret_keys
        known = {key_id: check for key_id, check in manifest.keys.items() if key_id in keys}
        if first_unusable_key(known, current_id, keys, manifest.id) is None:
            return describe_affected_objects(options, target, manifest, blob_ids)
    except DomainError as error:
        return [f"The affected objects cannot be named: {error}"]
    except (InvalidOptions, StorageError, OSError):
        pass  # This machine has no node, or this account cannot read its key.
    return [
        "The names of the affected objects are encrypted. To see them, run this command on a node of the deployment, "
        "or set ANVIL_SECRET_ENCRYPTION_KEY to its server key."
    ]
