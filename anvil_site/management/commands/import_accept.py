"""Accepts a partial import from MinIO."""

from __future__ import annotations

import os
from argparse import ArgumentParser
from typing import Any

from anvil.s3.errors import CommandFailed
from anvil_cli.minio_import.migration import open_target
from anvil_cli.s3_import.minio_admin import MinioAdminClient
from anvil_cli.s3_import.target_record import TargetRecord, read_imports
from anvil_site.configuration.option_sources import option_text
from anvil_site.management.import_command import add_target_argument, import_session, update_marker
from anvil_site.server_registry import parse_paths
from control.management.command import AnvilCommand


class Command(AnvilCommand):
    help = (
        "Accept a partial import from MinIO, so that the status no longer reports it. This deletes nothing, and does "
        "not allow `anvil import remove-minio` to delete more."
    )

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("source", metavar="SOURCE", help="the import's source, as `anvil cluster status` names it")
        add_target_argument(parser)
        parser.add_argument("--json", action="store_true", help="print a JSON object")

    def handle(self, *_: Any, **given: Any) -> None:
        with import_session(given | {"jobs": 1}) as session:
            source, target = given["source"], open_target(session, given["to"])
            admin = MinioAdminClient(target)
            if source not in (sources := read_imports(admin).problems):
                raise CommandFailed(
                    f"this tenant has no import from {source!r}; it has: {', '.join(sources) or 'none'}"
                )
            TargetRecord(admin, source).accept()
            if stores := option_text("STORAGE_PATH", os.environ):
                update_marker(parse_paths(stores), source, target)
            session.output.result(f"The import from {source} is accepted as it is.", accepted=source)
