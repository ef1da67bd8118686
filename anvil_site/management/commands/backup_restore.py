"""Restores a backup into a cluster that is running and empty."""

from __future__ import annotations

import os
import sys
import time
from argparse import ArgumentParser
from typing import TYPE_CHECKING, Any, Final

from django.core.management.base import CommandError

from anvil_durability.backup.manifest import Manifest, select_manifest
from anvil_durability.backup.progress import BackupProgress
from anvil_durability.backup.targets.base import BackupTarget
from anvil_site.management.backup_command import (
    BackupCommand,
    add_backup_argument,
    run_with_progress,
    target_from_argument,
)
from control.management.output import EXIT_FAILURE, EXIT_USAGE, printable

if TYPE_CHECKING:
    from anvil_site.configuration.options import Options

_BUCKET_OPTIONS: Final = ("into", "allow_recreated_tenant", "ignore_new_defaults", "repair")


class Command(BackupCommand):
    help = (
        "Restore a backup into the running, empty cluster of this node: other nodes and drives than before are fine. "
        "Start it with the server key (ANVIL_SECRET_ENCRYPTION_KEY) of the cluster that was backed up. If it is "
        "interrupted, run it again. Remotes, webhooks, tiers and schedules come back paused. With --bucket the "
        "cluster may be in use. Exit 1 if anything was left out or cannot be read."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        super().arguments(parser)
        add_backup_argument(parser)
        only = parser.add_mutually_exclusive_group()
        only.add_argument(
            "--region-only",
            action="store_true",
            help="the global database is not lost, or was restored with another region: leave it as it is",
        )
        only.add_argument(
            "--bucket", help="only the objects of this bucket whose keys it does not have now; it may be gone itself"
        )
        parser.add_argument(
            "--into", metavar="BUCKET", help="with --bucket: restore into this bucket of the same tenant"
        )
        parser.add_argument(
            "--allow-recreated-tenant",
            action="store_true",
            help="with --bucket: the tenant that has the owner's name now is the same customer",
        )
        parser.add_argument(
            "--ignore-new-defaults",
            action="store_true",
            help="with --bucket: keep encryption and retention as they were, despite the bucket's new defaults",
        )
        parser.add_argument(
            "--repair",
            action="store_true",
            help="with --bucket: also read the existing objects, and replace unreadable content from the backup",
        )
        parser.add_argument(
            "--without-pgvector", action="store_true", help="restore vectors although the database cannot search them"
        )

    def run(self, **given: Any) -> None:
        from anvil_site.configuration.option_sources import load_options
        from control.services.accounts.encryption_keys import find_vault_problems

        if given["bucket"] is None and (
            stray := [name for name in _BUCKET_OPTIONS if given[name] not in (None, False)]
        ):
            raise CommandError(f"--{stray[0].replace('_', '-')} needs --bucket", returncode=EXIT_USAGE)
        if "" in (given["bucket"], given["into"]):
            raise CommandError("--bucket and --into need the name of a bucket", returncode=EXIT_USAGE)
        target = target_from_argument(given["target"])
        restore = self._restore_all if given["bucket"] is None else self._restore_bucket
        options = load_options(os.environ)
        try:
            is_complete = restore(options, target, select_manifest(target, given["backup"]), given)
        except KeyboardInterrupt:
            self.stderr.write("The restore is not finished. Run the same command again to continue it.")
            raise
        problems = list(find_vault_problems(options.vault, bucket=given["into"] or given["bucket"]))
        for problem in problems:
            self.stderr.write(problem)
        if problems or not is_complete:
            sys.exit(EXIT_FAILURE)

    def _restore_bucket(
        self, options: Options, target: BackupTarget, manifest: Manifest, given: dict[str, Any]
    ) -> bool:
        from anvil_durability.backup.bucket.objects import BucketRestoreReport
        from anvil_durability.backup.bucket.restore import BucketRestore
        from anvil_durability.backup.bucket.rows import BucketRestoreRequest
        from anvil_durability.backup.rows.tables import RESTORE_LEASE
        from anvil_durability.backup.targets.lock import run_shared
        from anvil_site.management.local_node import require_local_node
        from anvil_site.node.features.storage.backups import restore_destination

        progress, report = BackupProgress(), BucketRestoreReport(self.stderr.write)
        request = BucketRestoreRequest(
            given["bucket"], self.origin(given), **{name: given[name] for name in _BUCKET_OPTIONS}
        )
        destination = restore_destination(options, require_local_node())
        restore = BucketRestore(destination, target, manifest, progress, report=report)
        # The lease tells the rewrap job that rows under previous server keys may appear.
        run_with_progress(run_shared(options, RESTORE_LEASE, lambda lease: restore.run(request, lease)), progress)
        self.show(
            {
                "restored": manifest.id,
                "bucket": request.into or request.bucket,
                "keys": report.keys,
                "made_private": report.changed,
                "left_out": report.left_out,
                "superseded": report.superseded,
                "behind_delete_marker": report.behind_marker,
                "repaired_blobs": report.repaired,
            }
        )
        if report.behind_marker:
            self.stderr.write(
                f"Keys that were skipped because they have a delete marker now: {report.behind_marker:,}. Delete the "
                "markers to get their versions back, or restore into another bucket with --into."
            )
        if report.superseded:
            self.stderr.write(
                f"Versions of the backup that the bucket still lacks: {report.superseded:,}. Keys that exist are never "
                "changed. To get these versions, create another bucket and restore into it with --into. Those with "
                "SSE-C or SSE-KMS need a restore of the whole backup on a separate node."
            )
        if request.repair and not report.left_out:
            self.stderr.write("All objects in the bucket are readable.")
        elif report.is_recreated and not (report.keys or report.left_out):
            self.stderr.write("The bucket is back with its settings. The backup has no key that it lacks.")
        elif not (report.keys or report.left_out or report.repaired or report.superseded):
            self.stderr.write(
                f"Nothing was restored: the backup {manifest.id} has no key that the bucket lacks. If the objects were "
                "deleted before it was made, give an earlier TIME after the place; `anvil backup list` shows the "
                "times. To replace the content of unreadable objects, add --repair."
            )
        if request.repair and report.left_out:
            self.stderr.write("An older backup may have what this one lacks: give an earlier TIME after the place.")
        return not (report.left_out or report.superseded)

    def _restore_all(self, options: Options, target: BackupTarget, manifest: Manifest, given: dict[str, Any]) -> bool:
        from anvil_durability.backup.affected_objects import describe_affected_objects
        from anvil_durability.backup.paused_work import paused_work, resume_instructions
        from anvil_durability.backup.restore import BackupRestoreRequest, restore
        from anvil_site.management.local_node import require_local_node
        from anvil_site.node.cluster.member_stores import guest_cluster
        from anvil_site.node.drives.store_states import POLL_INTERVAL_SECONDS
        from anvil_site.node.features.storage.backups import restore_destination
        from control.services.accounts import purge_stops

        region_only = given["region_only"] or bool(guest_cluster())  # A guest's global database is another region's.
        request = BackupRestoreRequest(self.origin(given), region_only, given["without_pgvector"])
        progress = BackupProgress()
        destination = restore_destination(options, require_local_node())
        losses = run_with_progress(restore(destination, target, manifest, progress, request=request), progress)
        if request.region_only:  # Workers may refuse uploads until they have seen that the former nodes are drained.
            time.sleep(POLL_INTERVAL_SECONDS + 1)
        for damage in (*losses.damaged, *describe_affected_objects(options, target, manifest, losses.blob_ids)):
            self.stderr.write(damage)
        if losses.blob_ids:
            self.stderr.write(
                "Objects without content are listed, but cannot be read. If another backup has them, run `anvil backup "
                "restore PLACE TIME --bucket NAME --repair` with it."
            )
        paused = paused_work(options.region)
        self.show(
            {
                "restored": manifest.id,
                "instant": manifest.instant,
                "rows": progress.rows,
                "blobs": progress.blobs,
                "bytes": progress.bytes,
                "unreadable": losses.unreadable,
                "damaged": len(losses.damaged),
                "paused_remotes": list(paused.remotes),
                "paused_webhooks": list(paused.webhooks),
                "paused_schedules": list(paused.schedules),
                "paused_tiers": list(paused.tiers),
            }
        )
        if not request.region_only:
            self.stderr.write(
                "Clients use the access keys of the backup; those in credentials.env of this node are gone. "
                "Replace them in that file, in aliases and in your shell with a key of the original cluster."
            )
        for line in (*resume_instructions(paused, options), *purge_stops.describe()):
            self.stderr.write(printable(line))
        missing = _describe_missing(options, target, manifest, region_only=request.region_only)
        for line in missing:
            self.stderr.write(printable(line))
        return not (losses.damaged or losses.unreadable or missing)


def _describe_missing(options: Options, target: BackupTarget, manifest: Manifest, *, region_only: bool) -> list[str]:
    """Return a message for each restored bucket that the global database lacks, and for each key that it lacks."""
    from anvil_durability.backup.global_comparison import (
        describe_missing_keys,
        describe_outdated_policies,
        describe_unclaimed_buckets,
    )
    from anvil_durability.backup.rows.saved_tables import SavedTables
    from dataplane.crypto.envelope import Envelope
    from dataplane.crypto.keys import KeyRing

    if lines := describe_unclaimed_buckets(options.region):
        lines.append(
            "Their data is restored. To get a bucket back with its settings, run `anvil backup restore PLACE --bucket "
            "NAME`. To get it back without them, or to delete it afterwards, run `anvil admin buckets reclaim NAME`."
        )
    if region_only:
        tables = SavedTables(target, manifest, Envelope(KeyRing(*options.secret_keys)))
        lines += describe_missing_keys(tables, options.region, "restore this backup")
        lines += describe_outdated_policies(options.region)
    return lines
