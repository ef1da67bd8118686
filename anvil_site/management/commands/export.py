"""Writes plain files from a backup, or from the drives of stopped nodes."""

from __future__ import annotations

import signal
from argparse import ArgumentParser
from typing import Any

from django.core.management.base import CommandError

from control.management.command import AnvilCommand
from control.management.output import EXIT_FAILURE


class Command(AnvilCommand):
    help = (
        "Write the objects of a backup, or of the drives of stopped nodes, as plain files in FOLDER/BUCKET/KEY. It "
        "needs the server key but no node, and does not change its source. Run it again to resume. Exit 1 if anything "
        "is missing."
    )

    def add_arguments(self, parser: ArgumentParser) -> None:
        add = parser.add_argument
        add(
            "sources",
            nargs="+",
            metavar="SOURCE",
            help="the PLACE of `anvil backup create`, or the storage paths of one or more nodes",
        )
        add("folder", metavar="FOLDER")
        add("--bucket", action="append", default=[], metavar="NAME", help="may be repeated; default: all buckets")
        add("--prefix", default="", help="only the keys that begin with this")
        add("--versions", action="store_true", help="also write noncurrent versions and delete markers")
        add("--metadata", action="store_true", help="write headers, metadata, tags and locks to FILE.anvil.json")
        add("--backup", metavar="TIME", help="the newest backup up to this time; default: the newest")
        add("--json", action="store_true", help="one JSON object for each bucket, renamed key, leftover and failure")

    def handle(self, *_: Any, **given: Any) -> None:
        import psycopg

        from anvil.s3.errors import CommandFailed
        from anvil_cli.output import CommandOutput
        from anvil_durability.backup.targets.base import BackupFailed
        from anvil_durability.databases.binaries import EmbeddedPostgresError
        from anvil_durability.export.source import ExportFailed, ExportRequest
        from anvil_durability.storage_layout import StorageError
        from anvil_site.management.export_sources import export
        from dataplane.errors import DomainError

        signal.signal(signal.SIGTERM, signal.default_int_handler)  # The temporary database must be removed.
        output = CommandOutput(as_json=given["json"])
        request = ExportRequest(given["bucket"], given["prefix"], given["versions"], given["metadata"])
        try:
            export(given["sources"], given["folder"], request, output, backup_time=given["backup"])
        except CommandFailed as error:
            raise CommandError(str(error), returncode=error.status) from error
        except (BackupFailed, DomainError, EmbeddedPostgresError, ExportFailed, StorageError) as error:
            raise CommandError(str(error), returncode=EXIT_FAILURE) from error
        except KeyboardInterrupt:
            output.notice("interrupted; run the same command to resume")
            raise
        except BrokenPipeError:
            raise
        except (OSError, psycopg.Error) as error:
            reason = " ".join(str(error).split())
            raise CommandError(
                f"The export has stopped: {reason}. Correct that, and run it again to resume."
            ) from error
        finally:
            output.close()
        if output.has_failed:
            raise CommandError("The export is incomplete; see the lines above.", returncode=EXIT_FAILURE)
