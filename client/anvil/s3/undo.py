"""Plans and applies an undelete or a rewind, for both the `anvil` command and the console.

Every change adds a version or a delete marker. The plan follows from the version listing alone, so an interrupted run
is resumed by planning again. Times are compared in whole seconds, which is the precision of S3 listings.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import chain, groupby
from operator import attrgetter
from typing import Final, NamedTuple

from anvil.s3.bucket_requests import BucketRequests
from anvil.s3.errors import CommandFailed, FatalError, S3ResponseError
from anvil.s3.past_time import PastTime
from anvil.s3.protocol import Version, versions_query
from anvil.s3.table_folders import TableFolders
from anvil.s3.version_restore import restore_version, version_attributes

CHANGED_SINCE_PLAN: Final = "It was kept because it changed after the plan was made."


class Change(NamedTuple):
    current: Version
    wanted: Version | None
    """The version to make current, or None to hide the object with a delete marker."""

    @property
    def action(self) -> str:
        if self.wanted is None:
            return "delete"
        return "restore" if self.current.is_marker else "revert"

    @property
    def size(self) -> int:
        return self.wanted.size if self.wanted else 0

    @property
    def may_be_link(self) -> bool:
        """Whether to apply the change after all others, because a link cannot be read while its target is deleted."""
        return self.wanted is not None and not self.wanted.size

    @property
    def keeps_content(self) -> bool:
        current, wanted = self
        return (
            wanted is not None and not current.is_marker and (current.etag, current.size) == (wanted.etag, wanted.size)
        )


def histories(listing: Iterable[Version]) -> Iterator[tuple[Version, Iterator[Version]]]:
    """Yield each key's current version and an iterator over its older versions, newest first."""
    for key, versions in groupby(listing, attrgetter("key")):
        current = next(versions)
        if not current.is_latest:
            raise CommandFailed(
                f"the store does not list the versions of {key!r} newest first, so its history is unknown"
            )
        yield current, versions  # noqa: B031 - only the first version was consumed


def plan_rewind(current: Version, older: Iterable[Version], past: PastTime) -> Change | None:
    wanted = past.version_of(current, older)
    return None if wanted == (None if current.is_marker else current) else Change(current, wanted)


def plan_undelete(current: Version, older: Iterable[Version], since: PastTime) -> Change | None:
    """Restore a key that was deleted at or after `since`. Deleting it a second time does not count as a deletion."""
    markers = 0
    for version in chain([current], older):
        if not version.is_marker:
            return None if version is current else Change(current, version)
        if version.modified < since.moment.replace(microsecond=0):
            return None
        markers += 1
    since.require_no_gap(version, markers - 1)
    return None


PLANNERS: Final = {"rewind": plan_rewind, "undelete": plan_undelete}
"""The function that plans the change of one key, by command. It may raise `UnknownPastError`."""


def endangered_table(tables: TableFolders, change: Change) -> str | None:
    """Return the folder of the table that the change would break, or None. The catalog would still name the file."""
    return tables.folder_of(change.current.key) if change.wanted is None else None


def listed_versioning(objects: BucketRequests, prefix: str) -> str | None:
    """Return the versioning status as Anvil tells it with a listing, or None if the store does not."""
    name = "x-anvil-versioning"
    status = objects.send("GET", "", versions_query(prefix, limit=1) | {name: "true"}).headers.get(name)
    return "" if status == "Unversioned" else status


def is_needed(objects: BucketRequests, change: Change) -> bool:
    """Return False if the current version is known to equal the wanted one, as it does after an earlier run."""
    current, wanted = change
    if wanted is None or not change.keeps_content:
        return True
    try:
        return version_attributes(objects, current.key, current.id) != version_attributes(
            objects, wanted.key, wanted.id
        )
    except S3ResponseError as error:
        if isinstance(error, FatalError) or error.http_status >= 500:
            raise
        return True


def apply_change(objects: BucketRequests, change: Change) -> None:
    """Apply a change unless the key's content has changed since it was listed. Versioning must be enabled."""
    current, wanted = change
    conditions = {"if-none-match": "*"} if current.is_marker else {"if-match": f'"{current.etag}"'}
    try:
        if wanted is None:
            objects.send("DELETE", current.key, {}, conditions)
        else:
            restore_version(objects, wanted.key, wanted.id or "null", is_empty=not wanted.size, conditions=conditions)
    except S3ResponseError as error:
        if error.http_status == 412:
            raise S3ResponseError(412, error.code, CHANGED_SINCE_PLAN) from None
        if wanted is not None or error.code != "NoSuchKey":
            raise
