"""Implements `anvil.v1.LinkService`. A link is an empty object whose metadata names a target for the gateway."""

from __future__ import annotations

from typing import Any
from urllib.parse import quote

from dataplane.contracts.objects import LINK_METADATA, WriteConditions
from dataplane.errors import InvalidArgument
from dataplane.native import object_messages as values
from dataplane.native.authentication import CallAuthenticator
from dataplane.native.authorizer import AccessRequest, Authorizer
from dataplane.native.changes import change_number
from dataplane.native.v1 import links_pb2 as messages
from dataplane.native.v1 import links_pb2_grpc
from dataplane.objects.bytes_body import BytesBody
from dataplane.objects.store import ObjectStore


class LinkServicer(links_pb2_grpc.LinkServiceServicer):
    def __init__(self, callers: CallAuthenticator, authorizer: Authorizer, objects: ObjectStore) -> None:
        self._callers = callers
        self._authorizer = authorizer
        self._objects = objects

    async def CreateLink(self, request: messages.CreateLinkRequest, context: Any) -> messages.CreateLinkResponse:
        values.require_key(request.key)
        values.require_key(request.target_key)
        caller = await self._callers.caller(context)
        target = AccessRequest(
            caller, "HeadObject", request.bucket, request.target_key, values.version_query_of(request.target_version_id)
        )
        async with self._authorizer.admit(target) as admitted:
            found = await admitted.find_object()
            if LINK_METADATA in found.user_metadata or request.target_key == request.key:
                raise InvalidArgument("target_key", request.target_key, "a link cannot point to a link, or to itself")
        name = quote(request.target_key, safe="/")
        if request.target_version_id:
            name += f"?versionId={quote(request.target_version_id, safe='')}"
        conditions = WriteConditions(if_none_match=request.if_absent)
        headers = {f"x-amz-meta-{LINK_METADATA}": name, **values.headers_of_conditions(conditions)}
        link = AccessRequest(caller, "PutObject", request.bucket, request.key, headers=headers)
        async with self._authorizer.admit(link) as admitted:
            attributes = await admitted.new_attributes()
            result = await self._objects.put(admitted.bucket, request.key, BytesBody(b""), attributes, conditions)
            change = await change_number(admitted)
        response = messages.CreateLinkResponse(version_id=values.format_version_id(result.version_id), change=change)
        response.last_modified.FromDatetime(result.last_modified)
        return response
