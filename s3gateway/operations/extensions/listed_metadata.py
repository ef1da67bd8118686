"""Adds metadata and tags to a listing with `metadata=true`, MinIO's extension behind `mc find` and `mc mirror`.

An entry has only what HeadObject and GetObjectTagging would show the caller. Links and SSE-C objects have no metadata,
because HeadObject needs access to the target or the customer's key.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Final

from dataplane.contracts.objects import ObjectVersion
from dataplane.contracts.pages import ListedObject, ListedVersion
from dataplane.contracts.seals import SealKind
from dataplane.errors import MarkerNotAllowed, NotFound
from s3gateway.operations.call import Call
from s3gateway.operations.extensions.search import check_readable
from s3gateway.operations.links import is_link
from s3gateway.shapes.listing import metadata_element, tags_element

_CONCURRENT_LOOKUPS: Final = 16


async def listed_metadata(
    call: Call, items: Sequence[ListedObject | ListedVersion]
) -> dict[ListedObject | ListedVersion, str]:
    """Return the additional XML elements of each entry."""
    elements = {}
    for start in range(0, len(items), _CONCURRENT_LOOKUPS):
        batch = items[start : start + _CONCURRENT_LOOKUPS]
        results = await asyncio.gather(*(_look_up(call, item) for item in batch))
        found = {item: version for item, version in zip(batch, results, strict=True) if version is not None}
        readable = await check_readable(call, list(found.values()), with_tags=False)
        tags_readable = await check_readable(call, list(found.values()), with_tags=True)
        for (item, version), may_read, may_read_tags in zip(found.items(), readable, tags_readable, strict=True):
            hidden = is_link(version) or (version.seal is not None and version.seal.kind is SealKind.CUSTOMER)
            metadata = metadata_element(version) if may_read and not hidden else ""
            elements[item] = metadata + (tags_element(version.tags) if may_read_tags else "")
    return elements


async def _look_up(call: Call, item: ListedObject | ListedVersion) -> ObjectVersion | None:
    """Return the listed version, or None if it is a delete marker or has since been replaced or deleted."""
    version_id = item.version_id if isinstance(item, ListedVersion) else None
    try:
        version = await call.objects.head(call.bucket, item.key, version_id)
    except NotFound, MarkerNotAllowed:
        return None
    return version if version.last_modified == item.last_modified else None
