"""Implements SpiceDB's `authzed.api.v1.SchemaService`, which reads and writes a tenant's relationship schema."""

from __future__ import annotations

from typing import Any

from authzed.api.v1 import schema_service_pb2 as messages
from authzed.api.v1 import schema_service_pb2_grpc as service

from dataplane.access.actions import RELATION_READ, RELATION_SCHEMA, WILDCARD
from dataplane.errors import NoSuchResource
from dataplane.native.authentication import CallAuthenticator
from dataplane.native.relation_tokens import RelationTokens, encode_zed_token
from dataplane.relations.port import RelationshipStore


class SchemaServicer(service.SchemaServiceServicer):
    def __init__(self, relations: RelationshipStore, callers: CallAuthenticator) -> None:
        self._relations = relations
        self._callers = callers
        self._tokens = RelationTokens(relations)

    async def ReadSchema(self, request: messages.ReadSchemaRequest, context: Any) -> messages.ReadSchemaResponse:
        caller = await self._callers.require_relations(context, [(RELATION_READ, WILDCARD)])
        at = await self._tokens.now(caller.tenant_id)
        text = await self._relations.read_schema(caller.tenant_id)
        if not text:
            raise NoSuchResource("schema of the tenant", caller.tenant_name)
        return messages.ReadSchemaResponse(schema_text=text, read_at=at)

    async def WriteSchema(self, request: messages.WriteSchemaRequest, context: Any) -> messages.WriteSchemaResponse:
        caller = await self._callers.require_relations(context, [(RELATION_SCHEMA, WILDCARD)])
        moment = await self._relations.write_schema(caller.tenant_id, request.schema, actor=caller.actor)
        return messages.WriteSchemaResponse(written_at=encode_zed_token(moment))
