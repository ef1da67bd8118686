"""Implements SpiceDB's `authzed.api.v1.PermissionsService`, for relationships and permission checks."""

from __future__ import annotations

import sys
from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Any, Final

from authzed.api.v1 import permission_service_pb2 as messages
from authzed.api.v1 import permission_service_pb2_grpc as service
from google.rpc.status_pb2 import Status

from dataplane.access.actions import EVERYTHING, RELATION_READ, RELATION_WRITE
from dataplane.contracts.values import Principal
from dataplane.errors import InvalidArgument
from dataplane.native import authz_messages as values
from dataplane.native.authentication import Callers
from dataplane.native.error_map import status_of
from dataplane.native.relation_tokens import RelationTokens, write_token
from dataplane.relations import ITSELF
from dataplane.relations.api_types import MAX_UPDATES, Change, Condition, Filter, Question, Update
from dataplane.relations.evaluate import Answer
from dataplane.relations.port import Relations
from dataplane.relations.relationship import EVERYONE, Relationship, Subject, Thing

PAGE: Final = 1_000
"""The number of relationships fetched per query for a streaming response."""
MAX_CHECKS: Final = 1_000
"""The maximum number of checks in one bulk call."""


class PermissionsServicer(service.PermissionsServiceServicer):
    def __init__(self, relations: Relations, callers: Callers) -> None:
        self._relations = relations
        self._callers = callers
        self._tokens = RelationTokens(relations)

    # --- Checks ---

    async def CheckPermission(
        self, request: messages.CheckPermissionRequest, context: Any
    ) -> messages.CheckPermissionResponse:
        caller = await self._reader(request, context, request.resource.object_type)
        at = await self._tokens.lately(caller.tenant_id)
        [answer] = await self._relations.check(caller.tenant_id, [values.question_of(request)])
        if not isinstance(answer, Answer):
            raise answer
        return messages.CheckPermissionResponse(
            checked_at=at,
            permissionship=values.permissionship(answer),
            partial_caveat_info=values.missing(answer),
        )

    async def CheckBulkPermissions(
        self, request: messages.CheckBulkPermissionsRequest, context: Any
    ) -> messages.CheckBulkPermissionsResponse:
        if len(request.items) > MAX_CHECKS:
            raise InvalidArgument("items", len(request.items), f"at most {MAX_CHECKS} are checked at once")
        caller = await self._reader(request, context, *{item.resource.object_type for item in request.items})
        questions = [values.question_of(item) for item in request.items]
        response = messages.CheckBulkPermissionsResponse(checked_at=await self._tokens.lately(caller.tenant_id))
        for item, answer in zip(request.items, await self._relations.check(caller.tenant_id, questions), strict=True):
            pair = response.pairs.add(request=item)
            if isinstance(answer, Answer):
                pair.item.permissionship = values.permissionship(answer)
                pair.item.partial_caveat_info.missing_required_context.extend(sorted(answer.missing))
            else:
                pair.error.CopyFrom(Status(code=status_of(answer).value[0], message=str(answer)))
        return response

    async def ExpandPermissionTree(
        self, request: messages.ExpandPermissionTreeRequest, context: Any
    ) -> messages.ExpandPermissionTreeResponse:
        caller = await self._reader(request, context, request.resource.object_type)
        at = await self._tokens.lately(caller.tenant_id)
        thing, permission = values.thing_of(request.resource), values.name_of(request.permission)
        tree = await self._relations.expand(caller.tenant_id, thing, permission)
        return messages.ExpandPermissionTreeResponse(expanded_at=at, tree_root=values.tree_message(tree))

    # --- Look-ups ---

    async def LookupResources(
        self, request: messages.LookupResourcesRequest, context: Any
    ) -> AsyncIterator[messages.LookupResourcesResponse]:
        type_name = values.name_of(request.resource_object_type)
        caller = await self._reader(request, context, type_name)
        subject, said = values.subject_of(request.subject), values.context_of(request.context)
        question = Question(Thing(type_name, ""), values.name_of(request.permission), subject, said)
        left = request.optional_limit or sys.maxsize
        at = await self._tokens.lately(caller.tenant_id)
        pages = self._relations.resources(
            caller.tenant_id, type_name, question, after=values.cursor_of(request.optional_cursor)
        )
        async for page in pages:
            for identity, answer in page:
                yield messages.LookupResourcesResponse(
                    looked_up_at=at,
                    resource_object_id=identity,
                    permissionship=values.permissionship(answer, messages, "LOOKUP_PERMISSIONSHIP"),
                    partial_caveat_info=values.missing(answer),
                    after_result_cursor=values.make_cursor(identity),
                )
                left -= 1
                if left <= 0:
                    return

    async def LookupSubjects(
        self, request: messages.LookupSubjectsRequest, context: Any
    ) -> AsyncIterator[messages.LookupSubjectsResponse]:
        caller = await self._reader(request, context, request.resource.object_type)
        relation = values.name_of(request.optional_subject_relation) or ITSELF
        subject = Subject(values.name_of(request.subject_object_type), "", relation)
        said = values.context_of(request.context)
        question = Question(values.thing_of(request.resource), values.name_of(request.permission), subject, said)
        at = await self._tokens.lately(caller.tenant_id)
        without_everyone = request.wildcard_option == messages.LookupSubjectsRequest.WILDCARD_OPTION_EXCLUDE_WILDCARDS
        for found in await self._relations.subjects(caller.tenant_id, question):
            if found.id == EVERYONE and without_everyone:
                continue
            resolved = _resolved(found.id, found.answer)
            yield messages.LookupSubjectsResponse(
                looked_up_at=at,
                subject=resolved,
                excluded_subjects=[_resolved(each, Answer(True)) for each in found.excluded],
                # Older clients read these deprecated fields.
                subject_object_id=found.id,
                excluded_subject_ids=found.excluded,
                permissionship=resolved.permissionship,
                partial_caveat_info=values.missing(found.answer),
            )

    # --- Relationships ---

    async def ReadRelationships(
        self, request: messages.ReadRelationshipsRequest, context: Any
    ) -> AsyncIterator[messages.ReadRelationshipsResponse]:
        which = values.filter_of(request.relationship_filter)
        caller = await self._reader(request, context, which.object_type or EVERYTHING)
        after, at = values.relationship_after(request.optional_cursor), await self._tokens.now(caller.tenant_id)
        async for page in self._pages(caller, which, after, request.optional_limit):
            for relationship in page:
                yield messages.ReadRelationshipsResponse(
                    read_at=at,
                    relationship=values.relationship_message(relationship),
                    after_result_cursor=_cursor_after(relationship),
                )

    async def ExportBulkRelationships(
        self, request: messages.ExportBulkRelationshipsRequest, context: Any
    ) -> AsyncIterator[messages.ExportBulkRelationshipsResponse]:
        which = values.filter_of(request.optional_relationship_filter)
        caller = await self._reader(request, context, which.object_type or EVERYTHING)
        after = values.relationship_after(request.optional_cursor)
        async for page in self._pages(caller, which, after, 0, at_once=request.optional_limit or PAGE):
            yield messages.ExportBulkRelationshipsResponse(
                relationships=[values.relationship_message(each) for each in page],
                after_result_cursor=_cursor_after(page[-1]),
            )

    async def WriteRelationships(
        self, request: messages.WriteRelationshipsRequest, context: Any
    ) -> messages.WriteRelationshipsResponse:
        updates = [values.update_of(each) for each in request.updates]
        conditions = [values.condition_of(each) for each in request.optional_preconditions]
        caller = await self._writer(context, {update.relationship.resource.type for update in updates}, conditions)
        moment = await self._relations.write(caller.tenant_id, updates, conditions, actor=caller.actor)
        return messages.WriteRelationshipsResponse(written_at=write_token(moment))

    async def ImportBulkRelationships(
        self, requests: AsyncIterator[messages.ImportBulkRelationshipsRequest], context: Any
    ) -> messages.ImportBulkRelationshipsResponse:
        """Import a stream of relationships. Each message is committed separately, so earlier ones survive an error."""
        loaded = 0
        async for request in requests:
            found = [values.relationship_of(each) for each in request.relationships]
            caller = await self._writer(context, {each.resource.type for each in found})
            for start in range(0, len(found), MAX_UPDATES):
                updates = [Update(Change.CREATE, each) for each in found[start : start + MAX_UPDATES]]
                await self._relations.write(caller.tenant_id, updates, actor=caller.actor)
                loaded += len(updates)
        return messages.ImportBulkRelationshipsResponse(num_loaded=loaded)

    async def DeleteRelationships(
        self, request: messages.DeleteRelationshipsRequest, context: Any
    ) -> messages.DeleteRelationshipsResponse:
        which = values.filter_of(request.relationship_filter)
        if which == Filter():
            raise InvalidArgument("relationship_filter", "", "name at least one part of the relationships to delete")
        conditions = [values.condition_of(each) for each in request.optional_preconditions]
        caller = await self._writer(context, {which.object_type or EVERYTHING}, conditions)
        count, whole, moment = await self._relations.delete(
            caller.tenant_id,
            which,
            conditions,
            limit=request.optional_limit or None,
            partly=request.optional_allow_partial_deletions,
            actor=caller.actor,
        )
        progress = "COMPLETE" if whole else "PARTIAL"
        return messages.DeleteRelationshipsResponse(
            deleted_at=write_token(moment),
            deletion_progress=getattr(messages.DeleteRelationshipsResponse, f"DELETION_PROGRESS_{progress}"),
            relationships_deleted_count=count,
        )

    # --- Callers ---

    async def _reader(self, request: Any, context: Any, *types: str) -> Principal:
        values.check_consistency(request)
        return await self._callers.require_relations(context, [(RELATION_READ, each) for each in types])

    async def _writer(self, context: Any, types: set[str], conditions: list[Condition] | None = None) -> Principal:
        """Authorize a write to relationships of `types` and return the principal.

        Preconditions reveal whether relationships exist, so they also require read permission.
        """
        rights = [(RELATION_WRITE, each) for each in types]
        rights += [(RELATION_READ, each.filter.object_type or EVERYTHING) for each in conditions or ()]
        return await self._callers.require_relations(context, rights)

    async def _pages(
        self, caller: Principal, which: Filter, after: Relationship | None, limit: int, *, at_once: int = PAGE
    ) -> AsyncIterator[list[Relationship]]:
        """Yield pages with up to `limit` matching relationships in total. A limit of 0 means all."""
        left = limit or sys.maxsize
        while True:
            wanted = min(at_once, PAGE, left)
            page = await self._relations.read(caller.tenant_id, which, limit=wanted, after=after)
            if page:
                yield page
                after = page[-1]
            left -= len(page)
            if len(page) < wanted or left <= 0:
                return


def _resolved(subject_id: str, answer: Answer) -> messages.ResolvedSubject:
    return messages.ResolvedSubject(
        subject_object_id=subject_id,
        permissionship=values.permissionship(answer, messages, "LOOKUP_PERMISSIONSHIP"),
        partial_caveat_info=values.missing(answer),
    )


def _cursor_after(relationship: Relationship) -> Any:
    return values.make_cursor(str(replace(relationship, caveat="", context={}, expires=None)))
