"""Moves a MinIO server: its buckets, and its identities with their keys."""

from __future__ import annotations

from argparse import ArgumentParser
from pathlib import Path
from typing import Any

from anvil_cli.minio_import.journal import BUCKETS, IDENTITIES
from anvil_cli.minio_import.migration import SKIPPABLE_PARTS, import_minio, import_volume
from anvil_cli.s3_import.context import ImportOptions
from anvil_cli.session import CommandSession
from anvil_site.management.commands import import_s3
from anvil_site.management.import_command import nested_stores, open_volume, require_record, update_marker, volume_paths
from anvil_site.node.start.import_marker import read_activities, read_marker
from anvil_site.node.start.minio_directories import IN_PLACE_TARGET


class Command(import_s3.Command):
    help = (
        "Move a MinIO server: all that `anvil import s3` copies, and also quotas, policies, groups, users and service "
        "accounts with their keys. The source is a running MinIO, or the directories of a stopped one. Repeat it until "
        "the cut-over; what was changed at the target stays. Keys that the source has removed are disabled, and "
        "--delete deletes them. It ends with a report of the differences. Exit 1 if anything failed, was left out, is "
        "in conflict, or was deleted at the source and is still at the target."
    )
    skippable = SKIPPABLE_PARTS
    json_help = "one JSON object for each summary and each difference"

    def add_source_argument(self, parser: ArgumentParser) -> None:
        parser.add_argument(
            "source",
            nargs="+",
            metavar="ALIAS:|DIR",
            help="an alias with MinIO's root key (see `anvil alias set`), or the directories of `minio server`",
        )

    def reads_volume(self, given: dict[str, Any], /) -> bool:
        first, *others = given["source"]
        is_path = first.startswith(("/", ".", "~")) or "{" in first or (":" not in first and Path(first).exists())
        return is_path or bool(others)

    def run_import(self, session: CommandSession, given: dict[str, Any], options: ImportOptions) -> None:
        if not self.reads_volume(given):
            import_minio(session, given["source"][0], given["to"], options)
            return
        paths = volume_paths(given["source"])
        stores, activities = nested_stores(paths), read_activities(paths)
        volume, journals = open_volume(session, paths, given)
        if not options.restore_missing:
            require_record(stores, journals)
        journals.connect(session.output)
        marker = read_marker(stores) if journals.target.identity == IN_PLACE_TARGET else None
        import_volume(session, volume, journals, options, target_locks_root=marker is not None and marker.locks_root)
        if journals.record is not None:
            is_whole = options.skip.isdisjoint((BUCKETS, IDENTITIES))
            update_marker(stores, journals.source, journals.target, activities if is_whole else ())
