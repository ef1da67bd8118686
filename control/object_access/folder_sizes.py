"""Adds up a folder and the subfolders that a page shows, in steps of bounded size."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Final

from anvil.s3.errors import S3ResponseError
from anvil.s3.folder_usage import Usage, enclosing_folders, upload_usage, version_usage
from control.object_access.client import BucketClient

_PAGES_PER_STEP: Final = 5


def count_folders(
    objects: BucketClient, prefix: str, subfolders: Iterable[str], after: str = "", *, uploads: bool = False
) -> tuple[dict[str, Usage], str | None]:
    """Return the amounts found in this step, and the last key counted unless the folder is complete."""
    totals: dict[str, Usage] = {folder: Counter() for folder in (prefix, *subfolders)}
    read, depth = upload_usage if uploads else version_usage, int(len(totals) > 1)
    for _ in range(_PAGES_PER_STEP):
        page = read(objects, prefix, depth, (after, ""))
        for name, usage in page.amounts:
            for folder in totals.keys() & enclosing_folders(name, prefix, depth):
                totals[folder].update(usage)
        if page.next is None:
            return totals, None
        after = page.next[0]
    return totals, after


def with_deleted_objects(objects: BucketClient, prefix: str, subfolders: tuple[str, ...]) -> dict[str, int | None]:
    """Return the subfolders that hold deleted objects, with their number. It is None if one step cannot tell."""
    if not subfolders:
        return {}
    try:
        totals, last = count_folders(objects, prefix, subfolders, subfolders[0][:-1])
    except S3ResponseError:
        return dict.fromkeys(subfolders)  # The identity may be limited to listing one level at a time.
    counts = {
        each: None if last and each >= last[: len(each)] else totals[each]["deleted_objects"] for each in subfolders
    }
    return {folder: count for folder, count in counts.items() if count != 0}
