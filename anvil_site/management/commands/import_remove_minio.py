"""Removes MinIO's files from an imported volume."""

from __future__ import annotations

import sqlite3
from argparse import ArgumentParser
from contextlib import closing
from typing import Any, Final

from anvil.s3.errors import CommandFailed
from anvil_cli.minio_import.comparison import VolumeComparison, compare_volume
from anvil_cli.minio_import.removal import VolumeRemoval, empty_trash, require_removable
from anvil_cli.minio_volume.activity import SYSTEM_DIRECTORY
from anvil_cli.output import CommandOutput, counted
from anvil_cli.session import CommandSession
from anvil_site.management.import_command import (
    add_target_arguments,
    import_session,
    nested_stores,
    open_volume,
    require_record,
    volume_paths,
)
from control.management.command import AnvilCommand

_MAX_NAMED_FILES: Final = 1000


class Command(AnvilCommand):
    help = (
        "Read every object on the volume of a stopped MinIO and at the Anvil that has imported it, and delete the "
        "files that were verified. This cannot be undone. Exit 1 if there are differences that were not accepted; "
        "nothing is deleted then. Also exit 1 if files stay because they could not be verified."
    )

    def add_arguments(self, parser: ArgumentParser) -> None:
        add = parser.add_argument
        add("directories", nargs="+", metavar="DIR", help="the directories of `minio server`")
        add("--dry-run", action="store_true", help="only compare")
        add("--accept-changes", action="store_true", help="accept versions that were changed or deleted at Anvil")
        add("--accept-settings", action="store_true", help="accept settings and identities that were not imported")
        add("--accept-data-loss", action="store_true", help="accept all differences; objects that Anvil lacks stay")
        add_target_arguments(parser, imports_volumes=False)
        add("--json", action="store_true", help="one JSON object for each summary")

    def handle(self, *_: Any, **given: Any) -> None:
        with import_session(given) as session:
            try:
                _remove(session, given)
            except OSError as error:
                advice = "run the command again as root or as the owner of MinIO's files"
                raise CommandFailed(f"{error.filename} cannot be removed ({error.strerror}); {advice}") from error
            except sqlite3.DatabaseError as error:
                raise CommandFailed(f"the list of files cannot be stored ({error}); free space in TMPDIR") from error


def _remove(session: CommandSession, given: dict[str, Any]) -> None:
    paths = volume_paths(given["directories"])
    is_moved = not given["dry_run"] and not any((path / SYSTEM_DIRECTORY).exists() for path in paths)
    if is_moved and empty_trash(paths, session.output):
        return
    volume, journals = open_volume(session, paths, given)
    require_removable(volume.drives)
    require_record(nested_stores(paths), journals)
    record = journals.require_received()
    for warning in volume.drives.warnings:
        session.output.notice(warning)
    with closing(VolumeRemoval(volume)) as removal:
        if not given["dry_run"]:
            removal.resume()
        _require_accepted(compare_volume(session, volume, journals.target, journals, removal), given)
        if given["dry_run"]:
            _require_all_verified(removal, session.output, "The other files can be removed")
            session.output.result("MinIO's files can be removed.", removable=True)
            return
        journals.record_removal()
        removal.delete_files()
        _require_all_verified(removal, session.output, "The other files were removed")
        record.accept()
        removal.finish(session.output)
    if remaining := [str(path) for path in paths if (path / SYSTEM_DIRECTORY).exists()]:
        raise CommandFailed(f"MinIO's files remain on damaged drives; delete them yourself: {', '.join(remaining)}")


def _require_accepted(found: VolumeComparison, given: dict[str, Any]) -> None:
    if given["accept_data_loss"]:
        return
    if found.has_losses:
        raise CommandFailed(
            "Anvil lacks objects that are named above, so nothing was removed. Import them, or add --accept-data-loss "
            "to remove the files of all other objects"
        )
    if found.lacks_settings and not given["accept_settings"]:
        raise CommandFailed(
            "Anvil lacks the settings or identities named above, so nothing was removed. Import them, or give them up "
            "with --accept-settings"
        )
    if found.has_changes and not given["accept_changes"]:
        raise CommandFailed(
            "The versions named above were changed or deleted at Anvil, so nothing was removed. If that was intended, "
            "add --accept-changes"
        )


def _require_all_verified(removal: VolumeRemoval, output: CommandOutput, result: str) -> None:
    count = 0
    for count, path in enumerate(removal.unverified(), start=1):
        if count <= _MAX_NAMED_FILES:
            output.failure(path, "it stays, because its content was not read back from Anvil")
    if count:
        raise CommandFailed(
            f"{counted(count, 'file')} could not be verified. {result}, apart from {SYSTEM_DIRECTORY}. Move away or "
            "delete what stays, and run the command again"
        )
