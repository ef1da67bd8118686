"""An in-memory `dataplane.relations.port.PermissionSource` that uses Anvil's built-in relationship schema."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from dataplane.errors import OverLimit
from dataplane.relations.bucket_schema import DEFAULT_SCHEMA
from dataplane.relations.evaluate import YES, PermissionChecker, RelationshipSet
from dataplane.relations.inheritance import with_exclusions
from dataplane.relations.relationship import ObjectRef, Relationship, Subject, parse_relationship
from dataplane.relations.schema_parser import parse_schema


class MemoryPermissions:
    """Of one tenant. `questions` counts how often anything was asked."""

    def __init__(self, *relationships: str, schema: str = DEFAULT_SCHEMA) -> None:
        self.questions = 0
        self._schema = with_exclusions(parse_schema(schema))
        self._relationships: list[Relationship] = []
        self.add(*relationships)

    def add(self, *texts: str) -> None:
        self._relationships += map(parse_relationship, texts)

    def remove(self, text: str) -> None:
        self._relationships.remove(parse_relationship(text))

    async def held(
        self, tenant_id: int, subject: Subject, things: Sequence[ObjectRef], names: Collection[str]
    ) -> list[frozenset[str]]:
        self.questions += 1
        check = PermissionChecker(
            self._schema, RelationshipSet(self._relationships, complete=True), subject, lambda _: YES
        )
        return [frozenset(name for name in names if check.holds(thing, name).holds) for thing in things]

    async def permitted_objects(
        self, tenant_id: int, subject: Subject, name: str, *, types: Sequence[str], id_prefix: str, limit: int
    ) -> list[ObjectRef]:
        things = {each.resource for each in self._relationships if each.resource.type in types}
        wanted = [thing for thing in sorted(things) if thing.id.startswith(id_prefix)]
        held = await self.held(tenant_id, subject, wanted, [name])
        found = [thing for thing, names in zip(wanted, held, strict=True) if names]
        if len(found) > limit:
            raise OverLimit("too many")
        return found
