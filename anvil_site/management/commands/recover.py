"""Rebuilds lost databases from the metadata snapshots in the stores."""

from __future__ import annotations

import os
import sys
from argparse import ArgumentParser
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from django.core.management.base import CommandError

from control.management.output import EXIT_FAILURE, EXIT_USAGE, MAX_LIST_LIMIT, ControlCommand, printable

if TYPE_CHECKING:
    from anvil_durability.snapshots.local_files import StorePath
    from anvil_durability.snapshots.recovery.restoration import RecoveryResult
    from anvil_site.configuration.options import Options

WAITING = 3
INCOMPLETE = 4
_JSON_ROWS = MAX_LIST_LIMIT
"""The maximum number of lost objects in JSON output, which is built in memory. Other formats list them all."""


class Command(ControlCommand):
    help = (
        "Rebuild lost databases from the newest complete metadata snapshot in the stores. Stop the nodes, create empty "
        "databases, and run it on each node with that node's options. It changes nothing in the stores. If it is "
        "interrupted, run it again. Exit 0: everything in the snapshot came back; 1: nothing was recovered; 3: it has "
        "yet to run on other nodes; 4: the databases are recovered, but some data is lost, unreadable or unchecked."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--list", action="store_true", help="only list the snapshots in this node's stores")
        parser.add_argument("--snapshot", metavar="NAME", help="restore this snapshot; default: the newest complete")
        parser.add_argument(
            "--without-missing-nodes", action="store_true", help="do not wait for nodes on which it has not run"
        )
        parser.add_argument(
            "--region-only",
            action="store_true",
            help="the global database is not lost, or was recovered with another region: keep it",
        )

    def run(self, **given: Any) -> None:
        import psycopg

        from anvil_durability.backup.targets.base import BackupFailed
        from anvil_durability.databases.binaries import EmbeddedPostgresError
        from anvil_durability.databases.external_checks import UnsuitableDatabase
        from anvil_durability.snapshots.local_files import find_stores
        from anvil_durability.storage_layout import StorageError
        from anvil_site.configuration.option_definition import InvalidOptions
        from anvil_site.configuration.option_sources import load_options
        from anvil_site.node.database_access import StorageNotInitialized

        try:
            options = load_options(os.environ)
            stores, problems = find_stores(options.storage_paths)
            for problem in problems:
                self.stderr.write(f"Skipping a storage path: {problem}.")
            if given["list"]:
                self._list_snapshots(stores)
            else:
                self._recover(options, stores, given)
        except InvalidOptions as error:
            raise CommandError(str(error), returncode=EXIT_USAGE) from error
        except (BackupFailed, EmbeddedPostgresError, StorageNotInitialized, StorageError, UnsuitableDatabase) as error:
            raise CommandError(str(error), returncode=EXIT_FAILURE) from error
        except psycopg.Error as error:
            reason = " ".join(str(error).split())
            advice = "Correct that and run the command again."
            raise CommandError(f"The database refused a step: {reason}. {advice}", returncode=EXIT_FAILURE) from error
        except BrokenPipeError:
            raise
        except OSError as error:
            advice = "Run the command as the account that runs the node, and leave failed drives out of STORAGE_PATH."
            raise CommandError(f"A store cannot be read: {error}. {advice}", returncode=EXIT_FAILURE) from error

    def _list_snapshots(self, stores: Sequence[StorePath]) -> None:
        from anvil_durability.snapshots.descriptor import SnapshotDescriptor
        from anvil_durability.snapshots.layout import snapshot_name
        from anvil_durability.snapshots.reader import LocalShardFiles
        from anvil_durability.snapshots.recovery.selection import read_descriptors

        files = LocalShardFiles(stores)
        found, rows = read_descriptors(files), []
        for prefix in sorted({prefix for prefix, _ in files.pieces()}, reverse=True):
            descriptor = found.get(prefix)
            row = {"snapshot": snapshot_name(prefix), "region": None, "database": None, "files": f"{prefix}*"}
            if isinstance(descriptor, SnapshotDescriptor):
                rows.append(row | {"state": "finished", "region": descriptor.region, "database": descriptor.lineage})
            else:
                rows.append(row | {"state": "unfinished" if descriptor is None else "damaged"})
        self.list(rows, columns=("snapshot", "state", "region", "database", "files"))

    def _recover(self, options: Options, stores: Sequence[StorePath], given: dict[str, Any]) -> None:
        from anvil_durability.snapshots.recovery.procedure import PendingNodes, RecoveryRequest
        from anvil_site.node.recovery_session import open_recovery
        from control.services.accounts import purge_stops
        from control.services.accounts.encryption_keys import find_vault_problems

        request = RecoveryRequest(
            given["snapshot"], given["region_only"], given["without_missing_nodes"], self.origin(given)
        )
        unreadable: list[dict[str, Any]] = []

        def show_lost(page: Sequence[dict[str, Any]]) -> None:
            if given["format"] == "json":
                unreadable.extend(page[: max(0, _JSON_ROWS - len(unreadable))])
            else:
                self.list(page, columns=("state", "bucket", "key", "version", "upload"))

        with open_recovery(options, stores, request, self.stderr.write) as recovery:
            outcome = recovery.run(show_lost)
        if isinstance(outcome, PendingNodes):
            raise CommandError(
                f"The recovery is not finished. Run `anvil recover` on these nodes too: {', '.join(outcome.nodes)}. "
                "If they are lost, run it here again with --without-missing-nodes.",
                returncode=WAITING,
            )
        self.show(_summary(outcome) | ({"objects": unreadable} if given["format"] == "json" else {}))
        problems = list(find_vault_problems(options.vault))
        for sentence in (*problems, *outcome.mismatches, *purge_stops.describe(), *_conclusion(outcome)):
            self.stderr.write(printable(sentence))
        if problems or not outcome.is_complete:
            sys.exit(INCOMPLETE)


def _summary(outcome: RecoveryResult) -> dict[str, Any]:
    return {
        "snapshot": outcome.snapshot,
        "instant": outcome.instant,
        "skipped_snapshots": outcome.skipped_snapshots,
        "versions": outcome.versions,
        "unreadable": outcome.unreadable,
        "moved_blobs": outcome.blobs.moved,
        "degraded_blobs": outcome.blobs.degraded,
        "later_blobs": outcome.blobs.later,
        "remote_blobs": outcome.blobs.remote,
        "unknown_files": outcome.blobs.unknown_files,
        "missing_stores": outcome.missing_stores,
    }


def _conclusion(outcome: RecoveryResult) -> list[str]:
    from dataplane.search.vectors.item_rows import VectorsUnavailable

    sentences = []
    if outcome.skipped_snapshots:
        sentences.append("A newer snapshot could not be used. Its files are kept.")
    if outcome.unreadable:
        sentences.append(f"Objects that cannot be read because their shards are gone: {outcome.unreadable:,}.")
    if outcome.blobs.later:
        sentences.append(f"Lost objects or parts that were written after the snapshot: {outcome.blobs.later:,}.")
    if outcome.blobs.remote:
        sentences.append(f"Blobs on tiers, which were not checked: {outcome.blobs.remote:,}. Run `anvil verify`.")
    if outcome.lacks_pgvector:
        sentences.append(f"The vectors are recovered, but cannot be queried yet. {VectorsUnavailable()}")
    if outcome.blobs.unknown_files:
        sentences.append("Shard files that belong to no object are kept until you decide (docs/operate/recover.md).")
    return [
        *sentences,
        f"The databases are recovered as of {outcome.instant:%Y-%m-%d %H:%M:%S} UTC. Later changes are not in them: "
        "revoke keys and permissions again that were revoked since. Start the nodes now.",
    ]
