"""Evaluates the preconditions of a write against the existing version."""

from __future__ import annotations

from datetime import datetime

from dataplane.contracts.objects import ReadConditions, WriteConditions
from dataplane.errors import NoSuchKey, PreconditionFailed

ANY_ETAG = "*"


def require_for_write(
    conditions: WriteConditions, key: str, *, exists: bool, etag: str, created: datetime | None, size: int
) -> None:
    """Check the preconditions of a put.

    Raises PreconditionFailed, or NoSuchKey if If-Match finds no object. A delete marker counts as no object.
    """
    if not exists:
        if conditions.if_match is not None:
            raise NoSuchKey(key)
        return
    if conditions.if_none_match or conditions.if_none_match_etag == etag:
        raise PreconditionFailed("If-None-Match")
    require_match(conditions, etag=etag, created=created, size=size)


def require_match(conditions: WriteConditions, *, etag: str, created: datetime | None, size: int) -> None:
    """Raise PreconditionFailed unless the version has the expected ETag, modification time and size."""
    if conditions.if_match is not None and conditions.if_match not in (ANY_ETAG, etag):
        raise PreconditionFailed("If-Match")
    expected = conditions.if_match_last_modified
    # HTTP dates have a resolution of one second.
    if expected is not None and (created is None or created.replace(microsecond=0) != expected.replace(microsecond=0)):
        raise PreconditionFailed("x-amz-if-match-last-modified-time")
    if conditions.if_match_size is not None and conditions.if_match_size != size:
        raise PreconditionFailed("x-amz-if-match-size")


def require_for_rename(
    conditions: ReadConditions, *, exists: bool, etag: str = "", created: datetime | None = None
) -> None:
    """Check a rename's preconditions against the object at the destination key.

    As for reads, ETag conditions take precedence over dates. Raises PreconditionFailed.
    """
    changed = None if created is None else created.replace(microsecond=0)
    since, until = conditions.if_modified_since, conditions.if_unmodified_since
    if conditions.if_match is not None:
        if not exists or not _matches_etag(conditions.if_match, etag):
            raise PreconditionFailed("If-Match")
    elif until is not None and changed is not None and changed > until:
        raise PreconditionFailed("If-Unmodified-Since")
    if conditions.if_none_match is not None:
        if exists and _matches_etag(conditions.if_none_match, etag):
            raise PreconditionFailed("If-None-Match")
    elif since is not None and (changed is None or changed <= since):
        raise PreconditionFailed("If-Modified-Since")


def _matches_etag(etags: tuple[str, ...], etag: str) -> bool:
    return etag in etags or etags == (ANY_ETAG,)
