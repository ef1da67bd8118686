"""Implements SpiceDB's `authzed.api.v1.PermissionsService`, for relationships and permission checks."""

from __future__ import annotations

import sys
from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Any, Final

from authzed.api.v1 import permission_service_pb2 as messages
from authzed.api.v1 import permission_service_pb2_grpc as service
from google.rpc.status_pb2 import Status

from dataplane.access.actions import RELATION_READ, RELATION_WRITE, WILDCARD
from dataplane.contracts.principals import Principal
from dataplane.errors import InvalidArgument
from dataplane.native import authz_messages as values
from dataplane.native.authentication import CallAuthenticator
from dataplane.native.error_map import status_of
from dataplane.native.relation_tokens import RelationTokens, encode_zed_token
from dataplane.relations import ELLIPSIS
from dataplane.relations.api_types import (
    MAX_UPDATES,
    CheckRequest,
    RelationshipFilter,
    RelationshipPrecondition,
    RelationshipUpdate,
    UpdateKind,
)
from dataplane.relations.evaluate import PermissionResult
from dataplane.relations.port import RelationshipStore
from dataplane.relations.relationship import WILDCARD_ID, ObjectRef, Relationship, Subject

PAGE_SIZE: Final = 1_000
"""The number of relationships fetched per query for a streaming response."""
MAX_CHECKS: Final = 1_000
"""The maximum number of checks in one bulk call."""


class PermissionsServicer(service.PermissionsServiceServicer):
    def __init__(self, relations: RelationshipStore, callers: CallAuthenticator) -> None:
        self._relations = relations
        self._callers = callers
        self._tokens = RelationTokens(relations)

    # --- Checks ---

    async def CheckPermission(
        self, request: messages.CheckPermissionRequest, context: Any
    ) -> messages.CheckPermissionResponse:
        caller = await self._authorize_read(request, context, request.resource.object_type)
        at = await self._tokens.recent(caller.tenant_id)
        [result] = await self._relations.check(caller.tenant_id, [values.question_of(request)])
        if not isinstance(result, PermissionResult):
            raise result
        return messages.CheckPermissionResponse(
            checked_at=at,
            permissionship=values.permissionship(result),
            partial_caveat_info=values.partial_caveat_info(result),
        )

    async def CheckBulkPermissions(
        self, request: messages.CheckBulkPermissionsRequest, context: Any
    ) -> messages.CheckBulkPermissionsResponse:
        if len(request.items) > MAX_CHECKS:
            raise InvalidArgument("items", len(request.items), f"at most {MAX_CHECKS} are checked at once")
        caller = await self._authorize_read(request, context, *{item.resource.object_type for item in request.items})
        questions = [values.question_of(item) for item in request.items]
        response = messages.CheckBulkPermissionsResponse(checked_at=await self._tokens.recent(caller.tenant_id))
        for item, result in zip(request.items, await self._relations.check(caller.tenant_id, questions), strict=True):
            pair = response.pairs.add(request=item)
            if isinstance(result, PermissionResult):
                pair.item.permissionship = values.permissionship(result)
                pair.item.partial_caveat_info.missing_required_context.extend(sorted(result.missing))
            else:
                pair.error.CopyFrom(Status(code=status_of(result).value[0], message=str(result)))
        return response

    async def ExpandPermissionTree(
        self, request: messages.ExpandPermissionTreeRequest, context: Any
    ) -> messages.ExpandPermissionTreeResponse:
        caller = await self._authorize_read(request, context, request.resource.object_type)
        at = await self._tokens.recent(caller.tenant_id)
        resource, permission = values.object_ref_of(request.resource), values.validate_name(request.permission)
        tree = await self._relations.expand(caller.tenant_id, resource, permission)
        return messages.ExpandPermissionTreeResponse(expanded_at=at, tree_root=values.tree_message(tree))

    # --- Look-ups ---

    async def LookupResources(
        self, request: messages.LookupResourcesRequest, context: Any
    ) -> AsyncIterator[messages.LookupResourcesResponse]:
        type_name = values.validate_name(request.resource_object_type)
        caller = await self._authorize_read(request, context, type_name)
        subject, caveat_context = values.subject_of(request.subject), values.context_of(request.context)
        question = CheckRequest(
            ObjectRef(type_name, ""), values.validate_name(request.permission), subject, caveat_context
        )
        left = request.optional_limit or sys.maxsize
        at = await self._tokens.recent(caller.tenant_id)
        pages = self._relations.resources(
            caller.tenant_id, type_name, question, after=values.cursor_of(request.optional_cursor)
        )
        async for page in pages:
            for identity, result in page:
                yield messages.LookupResourcesResponse(
                    looked_up_at=at,
                    resource_object_id=identity,
                    permissionship=values.permissionship(result, messages, "LOOKUP_PERMISSIONSHIP"),
                    partial_caveat_info=values.partial_caveat_info(result),
                    after_result_cursor=values.make_cursor(identity),
                )
                left -= 1
                if left <= 0:
                    return

    async def LookupSubjects(
        self, request: messages.LookupSubjectsRequest, context: Any
    ) -> AsyncIterator[messages.LookupSubjectsResponse]:
        caller = await self._authorize_read(request, context, request.resource.object_type)
        relation = values.validate_name(request.optional_subject_relation) or ELLIPSIS
        subject = Subject(values.validate_name(request.subject_object_type), "", relation)
        caveat_context = values.context_of(request.context)
        question = CheckRequest(
            values.object_ref_of(request.resource), values.validate_name(request.permission), subject, caveat_context
        )
        at = await self._tokens.recent(caller.tenant_id)
        without_everyone = request.wildcard_option == messages.LookupSubjectsRequest.WILDCARD_OPTION_EXCLUDE_WILDCARDS
        for found in await self._relations.subjects(caller.tenant_id, question):
            if found.id == WILDCARD_ID and without_everyone:
                continue
            resolved = _resolved(found.id, found.answer)
            yield messages.LookupSubjectsResponse(
                looked_up_at=at,
                subject=resolved,
                excluded_subjects=[_resolved(each, PermissionResult(True)) for each in found.excluded],
                # Older clients read these deprecated fields.
                subject_object_id=found.id,
                excluded_subject_ids=found.excluded,
                permissionship=resolved.permissionship,
                partial_caveat_info=values.partial_caveat_info(found.answer),
            )

    # --- Relationships ---

    async def ReadRelationships(
        self, request: messages.ReadRelationshipsRequest, context: Any
    ) -> AsyncIterator[messages.ReadRelationshipsResponse]:
        relationship_filter = values.filter_of(request.relationship_filter)
        caller = await self._authorize_read(request, context, relationship_filter.object_type or WILDCARD)
        after, at = values.relationship_after(request.optional_cursor), await self._tokens.now(caller.tenant_id)
        async for page in self._pages(caller, relationship_filter, after, request.optional_limit):
            for relationship in page:
                yield messages.ReadRelationshipsResponse(
                    read_at=at,
                    relationship=values.relationship_message(relationship),
                    after_result_cursor=_cursor_after(relationship),
                )

    async def ExportBulkRelationships(
        self, request: messages.ExportBulkRelationshipsRequest, context: Any
    ) -> AsyncIterator[messages.ExportBulkRelationshipsResponse]:
        relationship_filter = values.filter_of(request.optional_relationship_filter)
        caller = await self._authorize_read(request, context, relationship_filter.object_type or WILDCARD)
        after = values.relationship_after(request.optional_cursor)
        async for page in self._pages(
            caller, relationship_filter, after, 0, page_size=request.optional_limit or PAGE_SIZE
        ):
            yield messages.ExportBulkRelationshipsResponse(
                relationships=[values.relationship_message(each) for each in page],
                after_result_cursor=_cursor_after(page[-1]),
            )

    async def WriteRelationships(
        self, request: messages.WriteRelationshipsRequest, context: Any
    ) -> messages.WriteRelationshipsResponse:
        updates = [values.update_of(each) for each in request.updates]
        conditions = [values.condition_of(each) for each in request.optional_preconditions]
        caller = await self._authorize_write(
            context, {update.relationship.resource.type for update in updates}, conditions
        )
        moment = await self._relations.write(caller.tenant_id, updates, conditions, actor=caller.actor)
        return messages.WriteRelationshipsResponse(written_at=encode_zed_token(moment))

    async def ImportBulkRelationships(
        self, requests: AsyncIterator[messages.ImportBulkRelationshipsRequest], context: Any
    ) -> messages.ImportBulkRelationshipsResponse:
        """Import a stream of relationships. Each message is committed separately, so earlier ones survive an error."""
        loaded = 0
        async for request in requests:
            found = [values.relationship_of(each) for each in request.relationships]
            caller = await self._authorize_write(context, {each.resource.type for each in found})
            for start in range(0, len(found), MAX_UPDATES):
                updates = [RelationshipUpdate(UpdateKind.CREATE, each) for each in found[start : start + MAX_UPDATES]]
                await self._relations.write(caller.tenant_id, updates, actor=caller.actor)
                loaded += len(updates)
        return messages.ImportBulkRelationshipsResponse(num_loaded=loaded)

    async def DeleteRelationships(
        self, request: messages.DeleteRelationshipsRequest, context: Any
    ) -> messages.DeleteRelationshipsResponse:
        relationship_filter = values.filter_of(request.relationship_filter)
        if relationship_filter == RelationshipFilter():
            raise InvalidArgument("relationship_filter", "", "name at least one part of the relationships to delete")
        conditions = [values.condition_of(each) for each in request.optional_preconditions]
        caller = await self._authorize_write(context, {relationship_filter.object_type or WILDCARD}, conditions)
        count, complete, moment = await self._relations.delete(
            caller.tenant_id,
            relationship_filter,
            conditions,
            limit=request.optional_limit or None,
            partly=request.optional_allow_partial_deletions,
            actor=caller.actor,
        )
        progress = "COMPLETE" if complete else "PARTIAL"
        return messages.DeleteRelationshipsResponse(
            deleted_at=encode_zed_token(moment),
            deletion_progress=getattr(messages.DeleteRelationshipsResponse, f"DELETION_PROGRESS_{progress}"),
            relationships_deleted_count=count,
        )

    # --- Callers ---

    async def _authorize_read(self, request: Any, context: Any, *types: str) -> Principal:
        values.check_consistency(request)
        return await self._callers.require_relations(context, [(RELATION_READ, each) for each in types])

    async def _authorize_write(
        self, context: Any, types: set[str], conditions: list[RelationshipPrecondition] | None = None
    ) -> Principal:
        """Authorize a write to relationships of `types` and return the principal.

        Preconditions reveal whether relationships exist, so they also require read permission.
        """
        rights = [(RELATION_WRITE, each) for each in types]
        rights += [(RELATION_READ, each.filter.object_type or WILDCARD) for each in conditions or ()]
        return await self._callers.require_relations(context, rights)

    async def _pages(
        self,
        caller: Principal,
        relationship_filter: RelationshipFilter,
        after: Relationship | None,
        limit: int,
        *,
        page_size: int = PAGE_SIZE,
    ) -> AsyncIterator[list[Relationship]]:
        """Yield pages with up to `limit` matching relationships in total. A limit of 0 means all."""
        left = limit or sys.maxsize
        while True:
            wanted = min(page_size, PAGE_SIZE, left)
            page = await self._relations.read(caller.tenant_id, relationship_filter, limit=wanted, after=after)
            if page:
                yield page
                after = page[-1]
            left -= len(page)
            if len(page) < wanted or left <= 0:
                return


def _resolved(subject_id: str, result: PermissionResult) -> messages.ResolvedSubject:
    return messages.ResolvedSubject(
        subject_object_id=subject_id,
        permissionship=values.permissionship(result, messages, "LOOKUP_PERMISSIONSHIP"),
        partial_caveat_info=values.partial_caveat_info(result),
    )


def _cursor_after(relationship: Relationship) -> Any:
    return values.make_cursor(str(replace(relationship, caveat="", context={}, expires=None)))
