"""Divide the result of QueryVectors into pages.

The node keeps no state between pages. Each request ranks the `topK` nearest vectors again, and the token says after
which distance and key to continue, so that a write between two pages does not shift the other vectors.
"""

from __future__ import annotations

import base64
import hashlib
import json
from dataclasses import replace
from typing import Final

from dataplane.errors import InvalidArgument
from dataplane.runtime.url_safe_base64 import decode_url_safe
from dataplane.search.model.filters import is_storable
from dataplane.search.vectors.store import VectorStore
from dataplane.search.vectors.values import NearestQuery, Vector, VectorIndex
from s3gateway.vectors.parameters import abbreviate

PAGE_SIZE: Final = 1_000
LARGE_METADATA_PAGE_SIZE: Final = 100
"""The page size with non-filterable metadata, which can have 40 KB for each vector instead of 2 KB."""


async def nearest_page(
    store: VectorStore, index: VectorIndex, question: NearestQuery, token: str
) -> tuple[list[Vector], str]:
    """Return the page after `token`, and the token for the next page or "". Raises `InvalidArgument`."""
    query = repr((index.id, question.embedding, question.count, question.wanted))
    fingerprint = hashlib.sha256(query.encode()).hexdigest()[:16]
    returned, after = _read_token(token, fingerprint, question.count) if token else (0, None)
    size = LARGE_METADATA_PAGE_SIZE if question.metadata and index.hidden_keys else PAGE_SIZE
    # Fetch one extra vector to detect whether another page follows.
    found = await store.nearest(
        index, replace(question, after=after, page_size=min(size + 1, question.count - returned))
    )
    if len(found) <= size:
        return found, ""
    last = found[size - 1]
    position = json.dumps([fingerprint, returned + size, last.distance, last.key], ensure_ascii=False)
    return found[:size], base64.urlsafe_b64encode(position.encode()).decode()


def _read_token(token: str, fingerprint: str, count: int) -> tuple[int, tuple[float, str]]:
    try:
        position = json.loads(decode_url_safe(token))
    except ValueError, RecursionError:
        position = None
    match position:
        case [str(query), int(returned), float(distance), str(key)] if (
            query == fingerprint and 0 < returned < count and is_storable(key)
        ):
            return returned, (distance, key)
    reason = "it is not from an earlier page of this query; send the same index, queryVector, topK and filter again"
    raise InvalidArgument("nextToken", abbreviate(token), reason)
