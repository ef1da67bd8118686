"""Creates, lists, resumes and removes backup schedules."""

from __future__ import annotations

import os
from argparse import ArgumentParser, ArgumentTypeError
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from django.core.management.base import CommandError

from anvil_durability.backup.targets.base import BackupFailed, FolderTarget
from anvil_site.management.backup_command import BackupCommand, add_adopt_argument, location_from_argument
from control.backup_destination import BackupDestination
from control.management.arguments import limit
from control.management.output import EXIT_USAGE
from dataplane.runtime.durations import parse_duration

if TYPE_CHECKING:
    from anvil_site.configuration.options import Options

_COLUMNS: Final = ("place", "node", "every_seconds", "keep", "due", "last_backup", "last_error", "verified", "paused")
_MAX_DAYS: Final = 24_000
"""The maximum period, which must fit in 31 bits when stored in seconds."""


class Command(BackupCommand):
    help = (
        "Have the nodes back up to PLACE by themselves, the first time at once; without PLACE show the schedules. A "
        "folder is that of this node; the credential for a bucket is stored encrypted. An existing schedule keeps the "
        "settings that are not given, and stays paused without --resume."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument(
            "target", nargs="?", metavar="PLACE", help="a folder, s3://BUCKET/FOLDER or ALIAS:BUCKET/FOLDER"
        )
        parser.add_argument("--every", type=_period, metavar="TIME", help="30m, 6h or 1d; default: 1d")
        parser.add_argument("--keep", type=limit, metavar="N", help="keep the newest N; default: 7")
        parser.add_argument(
            "--verify-every",
            type=_period_or_never,
            metavar="TIME",
            help="how often a backup is read again and repaired, or `never`; default: 7d",
        )
        add_adopt_argument(parser)
        only = parser.add_mutually_exclusive_group()
        only.add_argument("--remove", action="store_true", help="end the schedule; its backups stay")
        only.add_argument("--resume", action="store_true", help="resume a schedule that a restore has paused")

    def run(self, **given: Any) -> None:
        from anvil_durability.backup.folder_check import FolderCheck
        from anvil_durability.backup.lifecycle_check import find_lifecycle_problem
        from anvil_durability.backup.ownership import OWNER_FILE
        from anvil_site.configuration.option_sources import load_options
        from anvil_site.node.command_keys import require_server_keys
        from control.models import Region
        from control.services import backup_schedules
        from dataplane.crypto.keys import KeyRing

        options = load_options(os.environ)
        region, text, origin = Region.objects.get(name=options.region), given["target"], self.origin(given)
        settings = backup_schedules.ScheduleSettings(given["every"], given["keep"], given["verify_every"])
        if text is None:
            if given["remove"] or given["resume"] or given["adopt"] or settings != backup_schedules.ScheduleSettings():
                raise CommandError("name the PLACE of the schedule", returncode=EXIT_USAGE)
            self.list([_row(schedule) for schedule in region.backup_schedules.all()], columns=_COLUMNS)
            return
        # A restored schedule may name an alias that this node does not have.
        if (given["remove"] or given["resume"]) and not region.backup_schedules.filter(place=text).exists():
            text = location_from_argument(text).text
        if given["remove"]:
            backup_schedules.remove(region, text, origin=origin)
            self.show({"removed": text})
            return
        key_ring = KeyRing(*require_server_keys())
        paused = backup_schedules.get_schedule(region, text) if given["resume"] else None
        place = location_from_argument(text) if paused is None else backup_schedules.destination_of(paused, key_ring)
        if place.session_token:
            raise CommandError(
                f"The credential for {place.text} is temporary. A schedule needs a permanent access key.",
                returncode=EXIT_USAGE,
            )
        node_id = _node_id() if place.is_local else ""
        backup_schedules.validate_period(given["every"])
        if place.is_local:
            FolderCheck(options.region, FolderTarget(Path(place.text))).require_mounted()
        if self._check_owner(options, place, adopt=given["adopt"]) and not place.is_local:
            if problem := find_lifecycle_problem(place, [OWNER_FILE]):
                raise BackupFailed(problem)
            self._warn_if_destructible(place)
        schedule = backup_schedules.put(
            region, place, settings, node_id=node_id, resume=given["resume"], key_ring=key_ring, origin=origin
        )
        self.show(_row(schedule))
        if schedule.paused:
            self.stderr.write("The schedule is paused. Run the command with --resume to start it.")

    def _check_owner(self, options: Options, place: BackupDestination, *, adopt: bool) -> bool:
        """Raise `ForeignTargetError` if the place belongs to another deployment. Return whether it responds."""
        from anvil_durability.backup.deployment import DeploymentIdentity
        from anvil_durability.backup.ownership import ForeignTargetError, claim, require_usable
        from anvil_durability.backup.targets.locations import open_target

        target, deployment = open_target(place), DeploymentIdentity.of(options)
        if adopt:
            claim(target, deployment, adopt=True)
            return True
        try:
            require_usable(target, deployment)
        except ForeignTargetError:
            raise
        except BackupFailed as error:
            self.stderr.write(f"The place cannot be used at the moment: {error}")
            return False
        return True

    def _warn_if_destructible(self, place: BackupDestination) -> None:
        from anvil.s3.client import ObjectPath
        from anvil.s3.errors import CommandFailed
        from anvil_durability.backup.targets.deletion_probe import find_deletion_risk
        from anvil_durability.backup.targets.locations import open_store

        try:
            if risk := find_deletion_risk(open_store(place), ObjectPath(place.bucket, place.folder)):
                self.stderr.write(
                    f"Warning: The schedule's access key can destroy the backups in {place.text}. {risk} See "
                    "docs/operate/protect-your-data.md."
                )
        except CommandFailed as error:
            self.stderr.write(f"Warning: A test object in {place.text} could not be written and deleted: {error}")


def _node_id() -> str:
    from anvil_site.management.local_node import require_local_node

    return require_local_node().node_id


def _row(schedule: Any) -> dict[str, Any]:
    return {
        "place": schedule.place,
        "node": schedule.node_id or None,
        "every_seconds": schedule.every_seconds,
        "keep": schedule.keep,
        "due": schedule.due_at,
        "last_backup": schedule.last_backup or None,
        "last_error": schedule.last_error or None,
        "verify_every_seconds": schedule.verify_every_seconds or None,
        "verified": schedule.verified_at,
        "paused": schedule.paused,
    }


def _period(text: str) -> int:
    """Parse a period such as 30m, 6h or 1d into seconds."""
    try:
        seconds = round(parse_duration(text))
    except ValueError as error:
        raise ArgumentTypeError(f"{text!r} {error}") from None
    if not 60 <= seconds <= _MAX_DAYS * 86400:
        raise ArgumentTypeError(f"{text!r} is not between 1m and {_MAX_DAYS}d")
    return seconds


def _period_or_never(text: str) -> int:
    return 0 if text == "never" else _period(text)
