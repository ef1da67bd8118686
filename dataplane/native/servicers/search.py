"""Implements `anvil.v1.SearchService`, which searches buckets and manages their text indexes."""

from __future__ import annotations

from typing import Any

from google.protobuf.json_format import MessageToDict

from dataplane.contracts.buckets import BucketRecord
from dataplane.errors import AccessDenied, InvalidArgument, NoSuchResource, NoTextIndex
from dataplane.native.authentication import CallAuthenticator
from dataplane.native.authorizer import AccessRequest, Authorizer, NativeCaller
from dataplane.native.object_messages import decode_page_token, describe_object, encode_page_token, page_size_of
from dataplane.native.v1 import search_pb2 as messages
from dataplane.native.v1 import search_pb2_grpc
from dataplane.runtime.fairness.loop_turns import takes_turns
from dataplane.search.model.definition import IndexDefinition, parse_definition
from dataplane.search.model.languages import DEFAULT_LANGUAGE
from dataplane.search.model.object_fields import hit_document
from dataplane.search.postgres.index_rows import TextIndex
from dataplane.search.query import DEFAULT_HITS, MAX_QUERY_BYTES, parse_query


class SearchServicer(search_pb2_grpc.SearchServiceServicer):
    def __init__(self, callers: CallAuthenticator, authorizer: Authorizer) -> None:
        self._callers = callers
        self._authorizer = authorizer

    @takes_turns
    async def Search(self, request: messages.SearchRequest, context: Any) -> messages.SearchResponse:
        if (size := request.ByteSize()) > MAX_QUERY_BYTES:
            raise InvalidArgument("message", f"{size} bytes", f"a search has at most {MAX_QUERY_BYTES}")
        query = parse_query(
            {
                "text": request.text,
                "any_word": request.any_word,
                "semantic": request.semantic,
                "names_only": request.names_only,
                "names_while_building": request.names_while_building,
                "suffix": request.suffix,
                "filter": MessageToDict(request.filter) if request.HasField("filter") else None,
                "order_by": request.order_by,
                "descending": request.descending,
                "facets": list(request.facets),
                "near": _near(request.near) if request.HasField("near") else None,
                "fresh": request.fresh,
                "after": request.after or None,
                "limit": request.page_size or DEFAULT_HITS,
                "token": request.page_token,
            },
            prefix=request.prefix,
        )
        caller = await self._callers.caller(context)
        access = AccessRequest(caller, "SearchObjects", request.bucket, query={"prefix": request.prefix})
        async with self._authorizer.admit(access) as admitted:
            page = await admitted.search(query)
        response = messages.SearchResponse(next_page_token=page.next_token or "", incomplete=page.incomplete)
        response.names_only = page.names_only
        for notice in page.notices:
            response.notices.add(code=notice.code, message=notice.message)
        for version in page.hits:
            shown = hit_document(version, with_tags=page.with_tags)
            hit = response.hits.add(snippet=page.snippets.get(version.key, ""), tags=shown.get("tags"))
            hit.partial = page.partial.get(version.key, "")
            describe_object(hit.object, request.bucket, version)
            hit.object.metadata.clear()
            hit.object.metadata.update(shown.get("metadata", {}))
        if page.facets is not None:
            for name, values in page.facets["values"].items():
                facet = response.facets.add(field=name, complete=page.facets["complete"])
                for value, count in values.items():
                    facet.values.add(value=value, count=count)
        return response

    async def CreateIndex(self, request: messages.CreateIndexRequest, context: Any) -> messages.Index:
        definition = parse_definition(
            {
                "prefix": request.prefix,
                "suffix": request.suffix,
                "fields": dict(request.fields),
                "fields_only": request.fields_only,
                "language": request.language or DEFAULT_LANGUAGE,
            }
        )
        caller = await self._callers.caller(context)
        async with self._authorizer.admit(AccessRequest(caller, "PutSearchIndex", request.bucket)) as admitted:
            searches = admitted.searches
            await searches.indexes.put(admitted.bucket, definition)
            return _message(admitted.bucket, await searches.index(admitted.bucket))

    async def GetIndex(self, request: messages.GetIndexRequest, context: Any) -> messages.Index:
        caller = await self._callers.caller(context)
        async with self._authorizer.admit(AccessRequest(caller, "GetSearchIndex", request.bucket)) as admitted:
            try:
                index = await admitted.searches.index(admitted.bucket)
            except NoTextIndex:
                raise NoSuchResource("text index of the bucket", request.bucket) from None
            message = _message(admitted.bucket, index)
            page = await admitted.searches.report(index, admitted.may_read).page()
            message.more_failed = page.incomplete or page.next_after is not None
            for key, reason in page.files.items():
                message.failed.add(key=key, reason=reason)
            return message

    async def ListIndexes(self, request: messages.ListIndexesRequest, context: Any) -> messages.ListIndexesResponse:
        caller = await self._callers.caller(context)
        size, after = page_size_of(request.page_size), decode_page_token(request.page_token)
        async with self._authorizer.admit(AccessRequest(caller, "ListBuckets")) as admitted:
            found = await admitted.list_buckets(prefix="", after=after, limit=size + 1)
            indexes = {index.bucket_id: index for index in await admitted.searches.indexes.all()}
        response = messages.ListIndexesResponse()
        for bucket in found[:size]:
            if bucket.id in indexes and await self._may_get_index(caller, bucket):
                response.indexes.append(_message(bucket, indexes[bucket.id]))
        if len(found) > size:
            response.next_page_token = encode_page_token(found[size - 1].name)
        return response

    async def _may_get_index(self, caller: NativeCaller, bucket: BucketRecord) -> bool:
        try:
            await self._authorizer.check(AccessRequest(caller, "GetSearchIndex", bucket.name))
        except AccessDenied:
            return False
        return True

    async def DeleteIndex(self, request: messages.DeleteIndexRequest, context: Any) -> messages.DeleteIndexResponse:
        caller = await self._callers.caller(context)
        async with self._authorizer.admit(AccessRequest(caller, "DeleteSearchIndex", request.bucket)) as admitted:
            await admitted.searches.indexes.remove(admitted.bucket.id)
        return messages.DeleteIndexResponse()


def _near(near: messages.Near) -> dict[str, Any]:
    return {"index": near.index, "vector": list(near.vector)}


def _message(bucket: BucketRecord, index: TextIndex) -> messages.Index:
    definition: IndexDefinition = index.definition
    message = messages.Index(
        bucket=bucket.name,
        prefix=definition.prefix,
        suffix=definition.suffix,
        ready=bool(index.generation),
        building=bool(index.building),
        fields=definition.fields,
        fields_only=definition.fields_only,
        language=definition.language,
    )
    message.created_at.FromDatetime(index.created)
    return message
