"""Deletes a folder or empties a bucket in steps, each of which deletes one page of keys and returns a cursor.

The browser drives the steps, so a deletion never runs unattended. A lost step is repeated.
"""

from __future__ import annotations

from dataclasses import dataclass

from anvil.s3.protocol import objects_query, versions_query
from control.object_access.client import BucketClient
from control.object_access.details import MAX_DELETES, delete
from control.object_access.listings import SCAN_LIMIT, Entry
from control.object_access.selections import Selection

DeletionCursor = tuple[str, str]
"""A position in the listing: the last key and, when deleting all versions, its version ID."""
START_CURSOR: DeletionCursor = ("", "")


@dataclass(frozen=True, slots=True)
class DeletionStep:
    deleted: int
    refused: list[str]
    """The objects that could not be deleted, as `key: reason`. The next step skips them."""
    next: DeletionCursor | None
    """The cursor for the next step, or None if the deletion is complete."""


@dataclass(frozen=True, slots=True)
class DeletionCount:
    count: int
    is_complete: bool
    """False if counting stopped at `SCAN_LIMIT`, so that `count` is a lower bound."""


def count_deletion(objects: BucketClient, selection: Selection, *, all_versions: bool) -> DeletionCount:
    """Count the objects, or the versions and delete markers, that deleting the selection would remove."""
    count = 0
    for item in selection.items:
        cursor: DeletionCursor | None = START_CURSOR
        while cursor is not None:
            if count >= SCAN_LIMIT:
                return DeletionCount(count, is_complete=False)
            targets, cursor = (_versions if all_versions else _objects)(objects, item, cursor)
            count += len(targets)
    return DeletionCount(count, is_complete=True)


def delete_page(objects: BucketClient, item: Entry, after: DeletionCursor, *, all_versions: bool) -> DeletionStep:
    """Delete an object, or one page of the objects in a folder.

    With `all_versions`, permanently delete versions and delete markers instead of sending ordinary deletes.
    """
    targets, next_cursor = (_versions if all_versions else _objects)(objects, item, after)
    refused = delete(objects, targets) if targets else []
    return DeletionStep(len(targets) - len(refused), refused, next_cursor)


def _objects(
    objects: BucketClient, item: Entry, after: DeletionCursor
) -> tuple[list[DeletionCursor], DeletionCursor | None]:
    if not item.is_folder:
        return [(item.key, "")], None
    page = objects.list_objects(objects_query(item.key, limit=MAX_DELETES, after=after[0]))
    targets = [(each.key, "") for each in page.objects]
    return targets, targets[-1] if page.next_token and targets else None


def _versions(
    objects: BucketClient, item: Entry, after: DeletionCursor
) -> tuple[list[DeletionCursor], DeletionCursor | None]:
    page = objects.list_versions(versions_query(item.key, limit=MAX_DELETES, after=after))
    targets = [(each.key, each.id) for each in page.versions if item.is_folder or each.key == item.key]
    has_more = bool(page.next_key) if item.is_folder else page.next_key == item.key
    return targets, (page.next_key, page.next_version) if has_more else None
