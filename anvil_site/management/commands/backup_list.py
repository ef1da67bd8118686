"""Lists the backups in a backup target."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from anvil_durability.backup.targets.base import BackupFailed, BackupTarget
from anvil_site.management.backup_command import BackupCommand, location_from_argument, target_from_argument
from control.management.output import EXIT_FAILURE

if TYPE_CHECKING:
    from anvil_site.management.backup_keys import LocalKeys

_COLUMNS: Final = (
    "backup",
    "region",
    "version",
    "rows",
    "blobs",
    "unreadable",
    "server_keys",
    "deployment",
    "server_key",
)


class Command(BackupCommand):
    help = (
        "Show the complete backups in PLACE, oldest first, and whether the server key that is given or found opens "
        "each. Exit 1 if the manifest of one cannot be read."
    )

    def run(self, **given: Any) -> None:
        from anvil_durability.backup.manifest import complete_backups
        from anvil_site.management.backup_keys import LocalKeys

        place, target = location_from_argument(given["target"]), target_from_argument(given["target"])
        if place.is_local and not Path(place.text).is_dir():
            raise BackupFailed(f"There is no folder {place.text!r}. Check the path, and that its drive is mounted.")
        found, rows = complete_backups(target), []
        keys = LocalKeys()
        for backup_id in found:
            try:
                rows.append(_row(target, backup_id, keys))
            except BackupFailed as error:
                self.stderr.write(str(error))
        self.list(rows, columns=_COLUMNS)
        if len(rows) < len(found):
            sys.exit(EXIT_FAILURE)


def _row(target: BackupTarget, backup_id: str, keys: LocalKeys) -> dict[str, Any]:
    from anvil_durability.backup.manifest import read_deployment, read_manifest

    manifest = read_manifest(target, backup_id)
    return {
        "backup": manifest.id,
        "region": manifest.region,
        "version": manifest.version,
        "rows": sum(table["rows"] for table in manifest.tables),
        "blobs": manifest.blobs["rows"],
        "unreadable": len(manifest.unreadable),
        "server_keys": sorted(manifest.keys),
        "deployment": read_deployment(target, backup_id),
        "server_key": keys.check_manifest(manifest).result.value,
    }
