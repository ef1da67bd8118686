"""Lists a versioned bucket as it was at a past time."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import datetime
from itertools import groupby

from anvil.s3.client import ListedPrefix, ObjectPath, S3Client
from anvil.s3.errors import CommandFailed, S3ResponseError
from anvil.s3.protocol import Version
from anvil.s3.undo import histories, version_at


def require_history(store: S3Client, bucket: str) -> None:
    """Raise `CommandFailed` if the bucket is known to keep no versions. Readers often may not ask for that setting."""
    try:
        status = store.versioning(bucket)
    except S3ResponseError as error:
        if error.code == "AccessDenied":
            return
        raise
    if not status:
        raise CommandFailed(f"the bucket {bucket} never had versioning, so its past is unknown: leave out --at")


def versions_at(listing: Iterable[Version], moment: datetime) -> Iterator[Version]:
    return (found for history in histories(listing) if (found := version_at(*history, moment)))


def folder_at(store: S3Client, place: ObjectPath, moment: datetime) -> Iterator[Version | ListedPrefix]:
    """Yield a folder's objects at that time, and the subfolders that held any."""
    listing = store.versions(place, delimiter="/")
    for folder, entries in groupby(listing, lambda each: each if isinstance(each, ListedPrefix) else None):
        if not isinstance(folder, ListedPrefix):
            yield from versions_at((each for each in entries if isinstance(each, Version)), moment)
        elif any(versions_at(store.versions_below(place._replace(key=folder.prefix), page_size=200), moment)):
            yield folder
