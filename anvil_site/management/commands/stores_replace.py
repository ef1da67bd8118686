"""Replaces a store's failed drive with an empty one. The node can keep running."""

from __future__ import annotations

import os
from argparse import ArgumentParser
from pathlib import Path
from typing import Any

from django.core.management.base import CommandError

from anvil_durability.node_state.primary_store import find_layout
from anvil_durability.storage_layout import StorageError
from anvil_site.configuration.option_sources import load_options
from control.management.output import EXIT_FAILURE, EXIT_USAGE, ControlCommand


class Command(ControlCommand):
    help = (
        "Replace the failed drive of a store by the empty directory at its storage path: its shards are rebuilt "
        "there. Needed only if the path is not a mount point; an empty drive mounted there is used automatically."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--path", type=Path, required=True, help="one of the paths in STORAGE_PATH")

    def run(self, **options: Any) -> None:
        from anvil_durability.node_state.drive_replacement import DriveReplacementFailed, replace_drive
        from anvil_durability.node_state.stores import store_id_at
        from control.management.store_rows import store_row
        from control.models import Store
        from control.services.topology import stores
        from control.services.topology.lost_stores import HEALTHY

        layout = find_layout(load_options(os.environ).storage_paths)
        path = options["path"].absolute()
        try:
            store_id = store_id_at(path, layout)
            if store_id is None:
                raise CommandError(
                    f"No store of this node was ever at {path}: add it to STORAGE_PATH and restart the node.",
                    returncode=EXIT_USAGE,
                )
            replace_drive(path, store_id)
        except (DriveReplacementFailed, StorageError) as error:
            raise CommandError(str(error), returncode=EXIT_FAILURE) from error
        stores.record_replacement(store_id, origin=self.origin(options), path=str(path))
        for store in Store.objects.select_related("region", "node").filter(store_id=store_id):
            # The row still has the old drive's fault until the node's next probe.
            self.show(store_row(store) | {"health": HEALTHY, "problem": None})
        self.stderr.write(
            "The drive was replaced. A running node notices it within a few seconds, and "
            "`anvil repair status` then shows the progress of its rebuild."
        )
