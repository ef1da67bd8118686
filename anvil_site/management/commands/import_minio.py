"""Moves a MinIO server: its buckets, and its identities with their keys."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from anvil_cli.minio_import.migration import SKIPPABLE_PARTS, import_minio
from anvil_cli.s3_import.context import ImportOptions
from anvil_cli.session import CommandSession
from anvil_site.management.commands import import_s3


class Command(import_s3.Command):
    help = (
        "Move a MinIO server: all that `anvil import s3` copies, and also quotas, policies, groups, users and service "
        "accounts with their keys. Repeat it until the cut-over; what was changed at the target stays. Keys that the "
        "source has removed are disabled, and --delete deletes them. It ends with a report of the differences. Exit 1 "
        "if anything failed, was left out, is in conflict, or was deleted at the source and is still at the target."
    )
    skippable = SKIPPABLE_PARTS
    json_help = "one JSON object for each summary and each difference"

    def add_source_argument(self, parser: ArgumentParser) -> None:
        parser.add_argument("source", metavar="ALIAS:", help="an alias with MinIO's root key; see `anvil alias set`")

    def run_import(self, session: CommandSession, given: dict[str, Any], options: ImportOptions) -> None:
        import_minio(session, given["source"], given["to"], options)
