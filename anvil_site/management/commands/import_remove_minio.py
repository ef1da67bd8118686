"""Removes MinIO's files from an imported volume."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from anvil.s3.errors import CommandFailed
from anvil_cli.minio_import.removal import compare_volume, empty_trash, move_to_trash, require_removable
from anvil_cli.minio_volume.activity import SYSTEM_DIRECTORY
from anvil_cli.session import CommandSession
from anvil_site.management.import_command import add_target_arguments, import_session, open_volume, volume_paths
from control.management.command import AnvilCommand


class Command(AnvilCommand):
    help = (
        "Read every object on the volume of a stopped MinIO and at Anvil, and delete MinIO's files if Anvil has all of "
        "them. This cannot be undone. Exit 1 if there are differences that were not accepted; nothing is deleted then."
    )

    def add_arguments(self, parser: ArgumentParser) -> None:
        add = parser.add_argument
        add("directories", nargs="+", metavar="DIR", help="the directories of `minio server`")
        add("--dry-run", action="store_true", help="only compare")
        add("--accept-changes", action="store_true", help="accept versions that were changed or deleted at Anvil")
        add("--accept-data-loss", action="store_true", help="accept all differences, also what Anvil never received")
        add_target_arguments(parser, imports_volumes=False)
        add("--json", action="store_true", help="one JSON object for each summary")

    def handle(self, *_: Any, **given: Any) -> None:
        with import_session(given) as session:
            try:
                _remove(session, given)
            except OSError as error:
                advice = "run the command again as root or as the owner of MinIO's files"
                raise CommandFailed(f"{error.filename} cannot be removed ({error.strerror}); {advice}") from error


def _remove(session: CommandSession, given: dict[str, Any]) -> None:
    paths = volume_paths(given["directories"])
    is_moved = not given["dry_run"] and not any((path / SYSTEM_DIRECTORY).exists() for path in paths)
    if is_moved and empty_trash(paths, session.output):
        return
    volume, target, journals = open_volume(session, paths, given)
    require_removable(volume.drives)
    for warning in volume.drives.warnings:
        session.output.notice(warning)
    found = compare_volume(session, volume, target, journals)
    if found.has_losses and not given["accept_data_loss"]:
        raise CommandFailed(
            "Anvil lacks what is named above, so nothing was removed. Import it, or give it up with --accept-data-loss"
        )
    if found.has_changes and not (given["accept_changes"] or given["accept_data_loss"]):
        raise CommandFailed(
            "The versions named above were changed or deleted at Anvil, so nothing was removed. If that was intended, "
            "add --accept-changes"
        )
    if given["dry_run"]:
        session.output.result("MinIO's files can be removed.", removable=True)
    else:
        move_to_trash(volume.drives.present)
        empty_trash(volume.drives.present, session.output)
        if remaining := [str(path) for path in paths if (path / SYSTEM_DIRECTORY).exists()]:
            raise CommandFailed(f"MinIO's files remain on damaged drives; delete them yourself: {', '.join(remaining)}")
