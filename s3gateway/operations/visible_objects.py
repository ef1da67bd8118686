"""Lists the objects of a bucket that the caller may see."""

from __future__ import annotations

from typing import Any

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.pages import ObjectPage
from dataplane.objects.partial_listing import list_visible
from s3gateway.operations.call import Call


async def visible_page(call: Call, *, prefix: str, delimiter: str, after: str, limit: int) -> ObjectPage:
    """Return a page of the objects that the caller may see."""
    visible = call.authorization.visible
    arguments: Any = {"prefix": prefix, "delimiter": delimiter, "after": after, "limit": limit}
    if visible is not None:
        return await list_visible(call.objects, call.bucket, visible, **arguments)
    page: ObjectPage = await call.objects.list_objects(call.bucket, **arguments)
    return page


class VisibleObjects:
    """An `ObjectLister` for the request's bucket that lists only the objects that the caller may see."""

    def __init__(self, call: Call) -> None:
        self._call = call

    async def list_objects(
        self, bucket: BucketRecord, *, prefix: str = "", delimiter: str = "", after: str = "", limit: int = 1000
    ) -> ObjectPage:
        return await visible_page(self._call, prefix=prefix, delimiter=delimiter, after=after, limit=limit)
