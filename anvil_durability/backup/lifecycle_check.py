"""Finds out whether a bucket's lifecycle rules would expire or archive the files of backups.

Backups share their content files, so a rule that counts from a file's upload also takes it from the newest backup.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from anvil.s3.client import ObjectPath, S3Client
from anvil.s3.errors import CommandFailed, NotFoundError, S3ResponseError
from anvil_durability.backup.manifest import BACKUPS, BLOBS
from anvil_durability.backup.targets.base import BackupFailed
from anvil_durability.backup.targets.locations import open_store
from control.backup_destination import BackupDestination
from dataplane.tiers.remote_rules import announced_expiry, harmful_rule

_ADVICE: Final = "New backups reuse old files, so they would be lost too. Remove the rule, or exclude this folder."


def find_lifecycle_problem(place: BackupDestination, files: Iterable[str] = (), archived: int = 0) -> str | None:
    """Return a message if the store takes files away from the place. Raises `BackupFailed` if it does not respond.

    The access key may be unable to read the rules, so the headers of the sample `files` count as evidence, and so does
    the number of needed files that were found `archived`.
    """
    if place.is_local:
        return None
    store = open_store(place)
    try:
        rules = _read_rules(store, place.bucket)
        for folder in (BLOBS, BACKUPS):
            if rules and (rule := harmful_rule(rules, f"{place.folder}{folder}/")) is not None:
                return f"The lifecycle rule {rule!r:.100} expires or archives the files in {place.text}. {_ADVICE}"
        if rules is None and archived:
            return (
                f"A lifecycle rule has archived {archived:,} files in {place.text}, so they had to be copied again. "
                f"{_ADVICE}"
            )
        return next(filter(None, (_check_file(store, place, name) for name in files)), None)
    except CommandFailed as error:
        raise BackupFailed(f"The lifecycle rules of {place.text} cannot be checked: {error}") from error
    finally:
        store.connection.close_all()


def _read_rules(store: S3Client, bucket: str) -> bytes | None:
    """Return the lifecycle configuration, which is empty if there is none, or None if the store does not tell."""
    try:
        return store.connection.request("GET", f"/{bucket}", {"lifecycle": ""}).body
    except S3ResponseError as error:
        return b"" if error.code == "NoSuchLifecycleConfiguration" else None


def _check_file(store: S3Client, place: BackupDestination, name: str) -> str | None:
    with suppress(NotFoundError):  # The backup has reported the content that it could not copy.
        _, reply = store.head(ObjectPath(place.bucket, place.folder + name))
        if expiration := announced_expiry(reply.header("x-amz-expiration")):
            return f"A lifecycle rule will expire {name} in {place.text} ({expiration}). {_ADVICE}"
        if tier := reply.header("x-amz-archive-status"):
            return (
                f"Intelligent-Tiering has archived {name} in {place.text} ({tier:.50}). Turn off its archive tiers for "
                "this folder, and run `anvil backup create --verify` to copy the archived files again."
            )
    return None
