"""Validates schemas, and validates relationships against a schema."""

from __future__ import annotations

from dataplane.errors import InvalidArgument
from dataplane.relations import ELLIPSIS
from dataplane.relations.relationship import WILDCARD_ID, Relationship
from dataplane.relations.schema import AllowedSubject, Arrow, RelationRef, Schema, TypeDefinition, subexpressions


def check_schema(schema: Schema) -> None:
    """Raise `InvalidArgument` if the schema uses an undefined name or an invalid arrow."""
    for definition in schema.definitions.values():
        for relation, subjects in definition.relations.items():
            for allowed in subjects:
                _check_subject(schema, definition, relation, allowed)
        for permission, expression in definition.permissions.items():
            for part in subexpressions(expression):
                if isinstance(part, RelationRef) and not schema.names(definition.name, part.name):
                    _fail(definition, permission, f"{definition.name!r} has no relation or permission {part.name!r}")
                elif isinstance(part, Arrow):
                    _check_arrow(schema, definition, permission, part)


def check_relationship(schema: Schema, relationship: Relationship) -> None:
    """Raise `InvalidArgument` if the schema does not allow the relationship."""
    resource, subject = relationship.resource, relationship.subject
    definition = schema.definitions.get(resource.type)
    if definition is None:
        raise InvalidArgument("object type", resource.type, "the schema does not define it")
    if relationship.relation in definition.permissions:
        raise InvalidArgument(
            "relation", relationship.relation, "it is a permission: write to the relations that it is made of"
        )
    allowed = definition.relations.get(relationship.relation)
    if allowed is None:
        raise InvalidArgument(
            "relation", relationship.relation, f"the schema defines none of that name in {resource.type!r}"
        )
    wanted = AllowedSubject(
        subject.type,
        subject.relation,
        subject.id == WILDCARD_ID,
        relationship.caveat,
        relationship.expires is not None,
    )
    if wanted not in allowed:
        raise InvalidArgument("subject", str(wanted), f"the relation takes {' | '.join(map(str, allowed))}")
    if relationship.caveat:
        unknown = relationship.context.keys() - schema.caveats[relationship.caveat].parameters.keys()
        if unknown:
            raise InvalidArgument(
                "caveat context", min(unknown), f"{relationship.caveat!r} has no parameter of that name"
            )


def _check_subject(schema: Schema, definition: TypeDefinition, relation: str, allowed: AllowedSubject) -> None:
    if allowed.type not in schema.definitions:
        _fail(definition, relation, f"the type {allowed.type!r} is not defined")
    if allowed.relation != ELLIPSIS and not schema.names(allowed.type, allowed.relation):
        _fail(definition, relation, f"{allowed.type!r} has no relation or permission {allowed.relation!r}")
    if allowed.caveat and allowed.caveat not in schema.caveats:
        _fail(definition, relation, f"the caveat {allowed.caveat!r} is not defined")


def _check_arrow(schema: Schema, definition: TypeDefinition, permission: str, arrow: Arrow) -> None:
    subjects = definition.relations.get(arrow.relation)
    if subjects is None:
        _fail(definition, permission, f"the left side of an arrow must be a relation, and {arrow.relation!r} is none")
    elif any(allowed.everyone for allowed in subjects):
        _fail(definition, permission, f"{arrow.relation!r} takes everyone of a type, so no arrow can follow it")
    elif not any(schema.names(allowed.type, arrow.name) for allowed in subjects):
        _fail(
            definition,
            permission,
            f"none of the types of {arrow.relation!r} has a relation or permission {arrow.name!r}",
        )


def _fail(definition: TypeDefinition, name: str, reason: str) -> None:
    raise InvalidArgument("schema", f"{definition.name}#{name}", reason)
