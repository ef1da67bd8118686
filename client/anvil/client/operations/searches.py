"""Implements the client's calls for searching buckets and managing text indexes."""

from __future__ import annotations

import logging
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping
from datetime import UTC, date, datetime
from typing import Any, Final

from anvil.client import protocol as pb
from anvil.client.connection.methods import CREATE_INDEX, DELETE_INDEX, GET_INDEX, LIST_INDEXES, SEARCH
from anvil.client.operations.conversions import index_info, search_hit
from anvil.client.operations.session import ClientSession
from anvil.client.values import Hit, IndexInfo

logger = logging.getLogger("anvil.client")

MAX_HITS: Final = 100
"""The maximum number of hits per page. It is small so that the best hits arrive quickly."""


def search_request(
    bucket: str, text: str, where: Mapping[str, Any] | None, prefix: str, suffix: str
) -> pb.SearchRequest:
    request = pb.SearchRequest(bucket=bucket, text=text, prefix=prefix, suffix=suffix)
    if where:
        request.filter.update(_to_json(where))
    return request


def _to_json(value: Any) -> Any:
    """Convert a filter value to JSON types. Dates and times become ISO 8601 strings."""
    match value:
        case Mapping():
            return {name: _to_json(each) for name, each in value.items()}
        case list() | tuple() | set() | frozenset():
            return [_to_json(each) for each in value]
        case datetime():
            return (value if value.tzinfo else value.astimezone()).astimezone(UTC).isoformat()
        case date():
            return value.isoformat()
    return value


async def search(
    session: ClientSession, request: pb.SearchRequest, limit: int | None, on_page: Callable[[pb.SearchResponse], None]
) -> AsyncGenerator[Hit]:
    """Yield up to `limit` hits, fetching pages as needed. A page can be empty although more follow."""
    left = limit
    while left is None or left > 0:
        request.page_size = MAX_HITS if left is None else min(left, MAX_HITS)
        page = await session.call(SEARCH, request)
        on_page(page)
        for message in page.hits:
            yield search_hit(message)
        if not page.next_page_token:
            return
        request.page_token = page.next_page_token
        left = None if left is None else left - len(page.hits)


async def count(session: ClientSession, request: pb.SearchRequest) -> dict[str, dict[str, int]]:
    request.page_size = 1
    page = await session.call(SEARCH, request)
    for notice in page.notices:
        logger.warning("%s", notice.message)
    return {facet.field: {each.value: each.count for each in facet.values} for facet in page.facets}


async def create_index(session: ClientSession, request: pb.CreateIndexRequest) -> IndexInfo:
    return index_info(await session.call(CREATE_INDEX, request))


async def get_index(session: ClientSession, bucket: str) -> IndexInfo:
    return index_info(await session.call(GET_INDEX, pb.GetIndexRequest(bucket=bucket)))


async def list_indexes(session: ClientSession) -> AsyncIterator[IndexInfo]:
    request = pb.ListIndexesRequest()
    while True:
        page = await session.call(LIST_INDEXES, request)
        for message in page.indexes:
            yield index_info(message)
        if not page.next_page_token:
            return
        request.page_token = page.next_page_token


async def delete_index(session: ClientSession, bucket: str) -> None:
    await session.call(DELETE_INDEX, pb.DeleteIndexRequest(bucket=bucket))
