"""Handles PutSearchIndex, GetSearchIndex and DeleteSearchIndex, Anvil's S3 extensions for a bucket's text index."""

from __future__ import annotations

from dataplane.search.model.definition import parse_definition
from s3gateway.http.response import Response
from s3gateway.operations.call import Call
from s3gateway.operations.extensions.search import json_body, json_response, read_checker, require_search_service


async def put_search_index(call: Call) -> Response:
    """Create or rebuild the index. The old one serves searches until the new one is complete."""
    searches = require_search_service(call)
    await searches.indexes.put(call.bucket, parse_definition(await json_body(call)))
    return Response(200)


async def get_search_index(call: Call) -> Response:
    """Return the index's definition and state, and the reasons why documents could not be indexed."""
    searches = require_search_service(call)
    index = await searches.index(call.bucket)
    query, report = call.request.query, searches.report(index, read_checker(call))
    page = await report.page(query.get("reason"), query.get("after"))
    document = {
        **index.definition.document(),
        "state": "ready" if index.generation else "building",
        "rebuilding": bool(index.generation and index.building),
        "failed": page.files,
    }
    if page.next_after is not None:
        document["next_after"] = page.next_after
    if page.incomplete:
        document["incomplete"] = True
    if "counts" in query:
        document["counts"] = (await report.counts())._asdict()
    return json_response(document)


async def delete_search_index(call: Call) -> Response:
    await require_search_service(call).indexes.remove(call.bucket.id)
    return Response(204)
