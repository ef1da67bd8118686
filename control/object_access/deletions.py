"""Deletes a folder or empties a bucket in steps, each of which deletes one page of keys and returns a cursor.

The browser drives the steps, so a deletion never runs unattended. A lost step is repeated.
"""

from __future__ import annotations

from dataclasses import dataclass

from anvil.s3.protocol import objects_query, versions_query
from control.object_access.client import BucketClient
from control.object_access.details import MAX_DELETES, delete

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


def delete_prefix_page(
    objects: BucketClient, prefix: str, after: DeletionCursor, *, all_versions: bool
) -> DeletionStep:
    """Delete one page of objects under `prefix`.

    With `all_versions`, permanently delete versions and delete markers instead of sending ordinary deletes.
    """
    items, next_cursor = (_versions if all_versions else _objects)(objects, prefix, after)
    refused = delete(objects, items) if items else []
    return DeletionStep(len(items) - len(refused), refused, next_cursor)


def _objects(
    objects: BucketClient, prefix: str, after: DeletionCursor
) -> tuple[list[DeletionCursor], DeletionCursor | None]:
    page = objects.list_objects(objects_query(prefix, limit=MAX_DELETES, after=after[0]))
    items = [(each.key, "") for each in page.objects]
    return items, items[-1] if page.next_token and items else None


def _versions(
    objects: BucketClient, prefix: str, after: DeletionCursor
) -> tuple[list[DeletionCursor], DeletionCursor | None]:
    page = objects.list_versions(versions_query(prefix, limit=MAX_DELETES, after=after))
    items = [(each.key, each.id) for each in page.versions]
    return items, (page.next_key, page.next_version) if page.next_key else None
