"""Checks that keep a node from mistaking a change of PostgreSQL's major version for the loss of its database."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable

from anvil_durability.databases.binaries import OPTION, selected_version
from anvil_durability.databases.mirrors.directory import MirrorDamaged, MirrorDirectory
from anvil_durability.databases.postgres import is_initialized
from anvil_durability.node_state.survey import StorageSurvey
from anvil_durability.storage_layout import StorageError, StorageLayout


class UpgradeFiles:
    """The directories of an upgrade. The rename of the database to `previous` commits it."""

    def __init__(self, layout: StorageLayout) -> None:
        self.converted = layout.upgrading / "converted"
        self.previous = layout.upgrading / "previous"


def is_interrupted(survey: StorageSurvey) -> bool:
    """Return whether an upgrade has moved the old database away, but has not installed the new one."""
    primary = survey.primary
    if primary is None or primary in survey.faults or survey.found[primary].has_database:
        return False
    files = UpgradeFiles(StorageLayout(primary))
    return is_initialized(files.previous) and is_initialized(files.converted)


def refuse_interrupted_upgrade(survey: StorageSurvey) -> None:
    if is_interrupted(survey):
        raise StorageError(
            f"The upgrade of the database in {survey.primary} was interrupted. Nothing is lost: run "
            "`anvil database upgrade` again."
        )


def refuse_mirrors_of_other_version(mirrors: Iterable[MirrorDirectory]) -> None:
    """Raise `StorageError` if a mirror is intact, but the selected programs cannot read it."""
    for mirror in mirrors:
        with contextlib.suppress(MirrorDamaged, OSError):
            for base in mirror.base_backups():
                if (version := base.major_version()) not in (None, selected_version()):
                    base.verify()
                    raise StorageError(
                        f"The database's mirror on {mirror.store} needs PostgreSQL {version}, but the programs are "
                        f"those of version {selected_version()}. Set {OPTION} to the bin directory of version "
                        f"{version}, and recover the database before you run `anvil database upgrade`."
                    )
