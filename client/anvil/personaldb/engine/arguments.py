"""Checks and resolves the arguments that `anvil personaldb` and the Python class have in common."""

from __future__ import annotations

import os
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

from anvil.personaldb.engine.base_copy import BaseCopy, base_copy_path
from anvil.personaldb.engine.errors import SyncError
from anvil.personaldb.engine.http_group import HttpGroup
from anvil.personaldb.engine.restore import RestorePoint
from anvil.s3.connection import S3Connection
from anvil.s3.endpoints import endpoint_from_environment, read_aliases
from anvil.s3.errors import UsageError


def existing_file(path: Path) -> Path:
    if not path.exists():
        raise SyncError(f"{path} does not exist: make it with your program first, with its tables")
    return path


def shared_file(path: Path) -> Path:
    """Return the path if the file belongs to a group."""
    if not base_copy_path(path).exists():
        raise SyncError(f"{path} belongs to no group: there is no {base_copy_path(path)}")
    return path


def open_group(path: Path, text: str | None) -> HttpGroup:
    """Return the group that `text` names as `BUCKET/GROUP` or `ALIAS:BUCKET/GROUP`, or else the group of the file."""
    alias, name = _split_alias(text) if text else (None, _group_name(path))
    bucket, _, key = name.partition("/")
    if not bucket or not key:
        raise UsageError(f"{text!r} names no group: write BUCKET/GROUP")
    try:
        name.encode()
    except UnicodeEncodeError:
        raise UsageError(f"the name of the group {text!r} is not valid UTF-8") from None
    if alias is None:
        endpoint = endpoint_from_environment(os.environ, instance_role=True)
    elif alias in (aliases := read_aliases(os.environ)):
        endpoint = aliases[alias]
    else:
        raise UsageError(f"there is no alias {alias!r} (`anvil alias list`)")
    return HttpGroup(S3Connection(endpoint), name)


def parse_restore_point(text: str) -> RestorePoint:
    """Read the number of an entry or a time. A time without a zone is in UTC."""
    if text.isdecimal():
        return int(text)
    try:
        found = datetime.fromisoformat(text)
    except ValueError:
        raise UsageError(f"--at {text}: it is the number of an entry, or a time as 2026-12-31T18:00") from None
    return found if found.tzinfo else found.replace(tzinfo=UTC)


def _split_alias(text: str) -> tuple[str | None, str]:
    """Split a group argument into its alias and name. A colon after the first slash is part of the name."""
    alias, colon, rest = text.partition(":")
    if text.startswith("s3://") or not colon or "/" in alias:
        return None, text.removeprefix("s3://")
    return alias, rest.lstrip("/") if rest.startswith("//") else rest


def _group_name(path: Path) -> str:
    if not base_copy_path(path).exists():
        raise UsageError(f"{path} belongs to no group yet: name one, as --group BUCKET/GROUP")
    with closing(BaseCopy(base_copy_path(path))) as base:
        return base.name
