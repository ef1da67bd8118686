"""Refuses a pattern that repeats the path of its folder, because it would silently match nothing."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path

from anvil.s3.errors import UsageError
from anvil_cli.names import escape_unprintable
from anvil_cli.patterns import NameFilter
from anvil_cli.s3.locations import LocalLocation, Location
from anvil_cli.session import CommandSession


def refuse_misplaced_patterns(session: CommandSession, name_filter: NameFilter, folders: Sequence[Location]) -> None:
    """Raise `UsageError` if a pattern starts with the path of the folder that it is relative to.

    In `sync site s3://b --exclude site/uploads`, the user means `uploads`, unless a folder `site/site` exists.
    """
    for rule in name_filter.rules:
        pattern = rule.pattern.removeprefix("./")
        for folder in folders:
            for spelling in _spellings(folder):
                rest = pattern.removeprefix(f"{spelling}/")
                if rest and rest != pattern and not any(_contains(session, one, spelling) for one in folders):
                    raise UsageError(
                        f"{rule} matches nothing, because patterns are relative to {escape_unprintable(str(folder))}: "
                        f"write {'/' + rest!r}"
                    )


def _spellings(folder: Location) -> list[str]:
    if isinstance(folder, LocalLocation):
        found = [os.path.normpath(folder.path), os.path.abspath(folder.path)]  # noqa: PTH100 - keeps links as typed
    else:
        found = [folder.place.key, str(folder.place), str(folder)]
    return [spelling for one in found if (spelling := one.rstrip("/")) not in ("", ".")]


def _contains(session: CommandSession, folder: Location, path: str) -> bool:
    name = path.lstrip("/")
    if isinstance(folder, LocalLocation):
        return Path(folder.path, name).is_dir()
    inner = folder.at(f"{folder.folder().place.key}{name}/")
    return next(session.store(folder).objects(inner.place), None) is not None
