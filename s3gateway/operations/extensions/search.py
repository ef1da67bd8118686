"""Handles SearchObjects, Anvil's S3 extension that finds the objects of a bucket by a filter and by words.

The request is `POST /BUCKET?search&prefix=reports/` with a JSON query. A caller may search the keys that it may list,
and only objects that it may also read are returned.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Final

from dataplane.access.actions import OBJECT_READ
from dataplane.access.policy.scope import ANY_KEY
from dataplane.contracts.objects import ObjectVersion
from dataplane.errors import InvalidArgument
from dataplane.metadata.listings.key_ranges import KeyRange, KeyRanges, intersection
from dataplane.search.hybrid import HybridSearch
from dataplane.search.paging import ReadCheck, SearchCaller
from dataplane.search.query import MAX_QUERY_BYTES, SearchQuery, parse_query
from dataplane.search.service import SearchPage, SearchService
from s3gateway.authorization.condition_values import ExtraValues
from s3gateway.authorization.policy_actions import versioned_action
from s3gateway.authorization.stages import ResourceAccess
from s3gateway.http.errors import not_implemented
from s3gateway.http.response import Response
from s3gateway.operations.call import Call
from s3gateway.operations.extensions.hybrid_search import hybrid_search

_GET: Final = "s3:GetObject"
_GET_TAGS: Final = "s3:GetObjectTagging"


async def search_objects(call: Call) -> Response:
    query = parse_query(await json_body(call), prefix=call.request.query.get("prefix"))
    return json_response((await search_page(call, query)).document())


async def search_page(call: Call, query: SearchQuery) -> SearchPage:
    """Run a query, and return one page of hits. Raises `InvalidArgument`, `NoTextIndex` or `IndexNotReady`."""
    searches: SearchService | HybridSearch = require_search_service(call)
    if query.near is not None:
        searches = await hybrid_search(call, query.near, require_search_service(call))
    elif query.semantic:
        if call.services.semantic is None:
            raise InvalidArgument(
                "semantic", "true", "this store has no model; its operators set EMBEDDINGS_URL or EMBEDDINGS_FOLDER"
            )
        searches = await call.services.semantic.search(require_search_service(call), call.bucket, query.semantic)
    return await searches.page(call.bucket, query, await _reader(call, query))


def require_search_service(call: Call) -> SearchService:
    if call.services.searches is None:
        assert call.context.operation is not None, "it was found before the handler"
        raise not_implemented(call.context.operation.name)
    return call.services.searches


async def json_body(call: Call) -> object:
    """Parse the request body as JSON, treating an empty body as `{}`. Raises `InvalidArgument` if it is malformed."""
    body = await call.body.read_all(MAX_QUERY_BYTES)
    try:
        return json.loads(body or b"{}")
    except (ValueError, RecursionError) as error:
        raise InvalidArgument("body", body[:64].decode(errors="replace"), f"it is not JSON: {error}") from error


def json_response(document: object) -> Response:
    text = json.dumps(document, ensure_ascii=False, separators=(",", ":"))
    return Response(200, [(b"content-type", b"application/json")], text.encode())


def read_checker(call: Call) -> ReadCheck:
    async def may_read(versions: Sequence[ObjectVersion], with_tags: bool) -> list[bool]:
        return await check_readable(call, versions, with_tags=with_tags)

    return may_read


async def check_readable(call: Call, versions: Sequence[ObjectVersion], *, with_tags: bool) -> list[bool]:
    """Return whether the caller may call GetObject on each object, and with `with_tags` also GetObjectTagging."""
    bucket, authorization = call.bucket, call.authorization
    actions = (_GET, _GET_TAGS) if with_tags else (_GET,)
    accesses = [
        ResourceAccess(OBJECT_READ, actions, bucket, version.key, ExtraValues(existing_tags=version.tags))
        if version.is_current
        else ResourceAccess(
            OBJECT_READ,
            tuple(map(versioned_action, actions)),
            bucket,
            version.key,
            ExtraValues(version.version_id or "null", existing_tags=version.tags),
        )
        for version in versions
    ]
    allowed = await authorization.allows_each(accesses)
    for index, (access, version) in enumerate(zip(accesses, versions, strict=True)):
        foreign = version.owner not in ("", bucket.tenant_name)
        if foreign or (version.acl and not allowed[index]):
            allowed[index] = await authorization.may_access_version(access, version)
    return allowed


async def _reader(call: Call, query: SearchQuery) -> SearchCaller:
    scope = ANY_KEY
    if query.text is not None or query.order_by:
        actions = (_GET, _GET_TAGS) if query.uses_tags else (_GET,)
        scope = await call.authorization.scope(ResourceAccess(OBJECT_READ, actions, call.bucket), query.prefix)
    return SearchCaller(call.actor, _listable_ranges(call, query.prefix), read_checker(call), scope)


def _listable_ranges(call: Call, prefix: str) -> KeyRanges:
    """Return the key ranges below `prefix` that the caller may list, and therefore search."""
    below = (KeyRange.below(prefix),)
    visible = call.authorization.visible
    if visible is None:
        return below
    return intersection(below, visible.ranges)
