"""Argument parsing, progress display and error reporting shared by the backup commands."""

# ruff: noqa: PLC0415 - arguments are read before anything large is imported

from __future__ import annotations

import asyncio
import os
from argparse import ArgumentParser
from collections.abc import Coroutine
from typing import Any

from django.core.management.base import CommandError

from anvil_durability.backup.progress import BackupProgress
from anvil_durability.backup.targets.base import BackupFailed, BackupTarget
from control.backup_destination import BackupDestination
from control.management.output import EXIT_FAILURE, ControlCommand
from dataplane.runtime.sizes import format_size

PROGRESS_SECONDS = 0.5


class BackupCommand(ControlCommand):
    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument(
            "target", metavar="PLACE", help="a folder, s3://BUCKET/FOLDER or ALIAS:BUCKET/FOLDER (`anvil alias`)"
        )

    def report_vault_keys(self, target: BackupTarget, backup_id: str) -> dict[str, Any]:
        """Explain a backup's dependency on Vault, if it has one, and return the field that adds it to the output."""
        from anvil_durability.backup.manifest import read_vault_dependencies

        try:
            keys = read_vault_dependencies(target, backup_id)
        except BackupFailed as error:
            self.stderr.write(f"It is unknown which keys in Vault this backup needs: {error}")
            return {}
        for key in keys:
            self.stderr.write(str(key))
        return {"vault_keys": sorted({key.name for key in keys})} if keys else {}

    def handle(self, *arguments: Any, **options: Any) -> None:
        try:
            super().handle(*arguments, **options)
        except BackupFailed as error:
            raise CommandError(str(error), returncode=EXIT_FAILURE) from error


def add_backup_argument(parser: ArgumentParser) -> None:
    parser.add_argument(
        "backup",
        nargs="?",
        metavar="TIME",
        help="the newest one up to this time (20261231T235959Z, or ISO 8601); default: newest",
    )


def add_adopt_argument(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--adopt",
        action="store_true",
        help="take over PLACE and its backups from the deployment that this one replaces",
    )


def target_from_argument(text: str) -> BackupTarget:
    """Open the backup target named by a PLACE argument. Raise `CommandError` if the argument is invalid."""
    from anvil_durability.backup.targets.locations import open_target

    return open_target(location_from_argument(text))


def location_from_argument(text: str) -> BackupDestination:
    """Parse a PLACE argument. Raise `CommandError` if it is invalid."""
    from anvil.s3.errors import CommandFailed
    from anvil_durability.backup.targets.locations import parse_backup_location

    try:
        return parse_backup_location(text, os.environ)
    except CommandFailed as error:
        raise CommandError(str(error), returncode=error.status) from error


def run_with_progress[Result](work: Coroutine[Any, Any, Result], progress: BackupProgress) -> Result:
    """Run `work` in a new event loop and display its progress. Raise `CommandError` on a backup or cluster failure."""
    from anvil_site.management.verification import progress_line
    from dataplane.errors import DomainError
    from dataplane.tasks.leased import LeaseLostError
    from dataplane.transport.base import ShardFailure

    async def run() -> Result:
        showing = asyncio.create_task(show())
        try:
            return await work
        finally:
            showing.cancel()
            line("")

    async def show() -> None:
        while True:
            await asyncio.sleep(PROGRESS_SECONDS)
            line(f"{progress.rows:,} rows, {progress.blobs:,} blobs, {format_size(progress.bytes)}")

    line = progress_line()
    try:
        return asyncio.run(run())
    except (BackupFailed, LeaseLostError, ShardFailure, ExceptionGroup) as failure:
        error = _first_leaf(failure)
        if isinstance(error, BackupFailed | LeaseLostError | ShardFailure | DomainError):
            raise CommandError(str(error), returncode=EXIT_FAILURE) from failure
        raise


def _first_leaf(error: Exception) -> Exception:
    """Return the first leaf of an exception group, or the exception itself if it is not a group."""
    return _first_leaf(error.exceptions[0]) if isinstance(error, ExceptionGroup) else error
