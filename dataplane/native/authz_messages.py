"""Converts between SpiceDB's protobuf messages (`authzed.api.v1`) and Anvil's relationship types."""

from __future__ import annotations

import base64
import json
from datetime import UTC
from typing import Any

from authzed.api.v1 import core_pb2 as core
from authzed.api.v1 import permission_service_pb2 as messages
from google.protobuf.json_format import MessageToDict, ParseDict
from google.protobuf.struct_pb2 import Struct

from dataplane.errors import InvalidArgument
from dataplane.relations import ITSELF
from dataplane.relations.api_types import Change, Condition, Filter, Question, Update
from dataplane.relations.changes import SnapshotNotKept
from dataplane.relations.evaluate import Answer
from dataplane.relations.relationship import Relationship, Subject, Thing, check_id, check_type, parse_relationship
from dataplane.relations.tree import Branch, Leaf, Operation, Tree
from dataplane.search.model.filters import is_storable

_CHANGES = {
    core.RelationshipUpdate.OPERATION_CREATE: Change.CREATE,
    core.RelationshipUpdate.OPERATION_TOUCH: Change.TOUCH,
    core.RelationshipUpdate.OPERATION_DELETE: Change.DELETE,
}
_OPERATIONS = {
    Operation.UNION: core.AlgebraicSubjectSet.OPERATION_UNION,
    Operation.INTERSECTION: core.AlgebraicSubjectSet.OPERATION_INTERSECTION,
    Operation.EXCLUSION: core.AlgebraicSubjectSet.OPERATION_EXCLUSION,
}


def check_consistency(request: Any) -> None:
    """Raise `SnapshotNotKept` if an exact snapshot is requested.

    Responses are always current, which satisfies all other consistency levels.
    """
    if request.consistency.HasField("at_exact_snapshot"):
        raise SnapshotNotKept


# --- Values of requests ---


def thing_of(reference: core.ObjectReference) -> Thing:
    check_type(reference.object_type)
    check_id(reference.object_id)
    return Thing(reference.object_type, reference.object_id)


def subject_of(reference: core.SubjectReference) -> Subject:
    check_type(reference.object.object_type)
    identity, relation = name_of(reference.object.object_id), name_of(reference.optional_relation)
    return Subject(reference.object.object_type, identity, relation or ITSELF)


def name_of(text: str) -> str:
    """Validate and return a name. Raises `InvalidArgument` if it cannot be used in a database query."""
    if not is_storable(text):
        raise InvalidArgument("name", text[:64], "no name has a NUL character")
    return text


def context_of(context: Struct) -> dict[str, Any]:
    """Convert a caveat context to a dictionary. Whole numbers become ints, since a Struct has only floats."""
    return {name: _whole(value) for name, value in MessageToDict(context).items()}


def _whole(value: Any) -> Any:
    match value:
        case float() if value.is_integer():
            return int(value)
        case dict():
            return {name: _whole(each) for name, each in value.items()}
        case list():
            return [_whole(each) for each in value]
    return value


def question_of(request: Any) -> Question:
    """Convert a permission check request, or one item of a bulk check, to a `Question`."""
    context = context_of(request.context)
    return Question(thing_of(request.resource), name_of(request.permission), subject_of(request.subject), context)


def relationship_of(message: core.Relationship) -> Relationship:
    expires = None
    if message.HasField("optional_expires_at"):
        expires = message.optional_expires_at.ToDatetime(tzinfo=UTC)
    return Relationship(
        Thing(message.resource.object_type, message.resource.object_id),
        message.relation,
        subject_of(message.subject),
        message.optional_caveat.caveat_name,
        context_of(message.optional_caveat.context),
        expires,
    )


def update_of(message: core.RelationshipUpdate) -> Update:
    change = _CHANGES.get(message.operation)
    if change is None:
        raise InvalidArgument("operation", message.operation, "choose CREATE, TOUCH or DELETE")
    return Update(change, relationship_of(message.relationship))


def filter_of(message: messages.RelationshipFilter) -> Filter:
    if message.optional_resource_id and message.optional_resource_id_prefix:
        prefix = message.optional_resource_id_prefix
        raise InvalidArgument("optional_resource_id_prefix", prefix, "give an id or what ids begin with, not both")
    subject = message.optional_subject_filter
    relation = None
    if subject.HasField("optional_relation"):
        relation = name_of(subject.optional_relation.relation) or ITSELF
    return Filter(
        object_type=name_of(message.resource_type) or None,
        object_id=name_of(message.optional_resource_id) or None,
        object_id_prefix=name_of(message.optional_resource_id_prefix) or None,
        relation=name_of(message.optional_relation) or None,
        subject_type=name_of(subject.subject_type) or None,
        subject_id=name_of(subject.optional_subject_id) or None,
        subject_relation=relation,
    )


def condition_of(message: messages.Precondition) -> Condition:
    if message.operation not in (
        messages.Precondition.OPERATION_MUST_MATCH,
        messages.Precondition.OPERATION_MUST_NOT_MATCH,
    ):
        raise InvalidArgument("precondition", message.operation, "choose MUST_MATCH or MUST_NOT_MATCH")
    return Condition(filter_of(message.filter), message.operation == messages.Precondition.OPERATION_MUST_MATCH)


def cursor_of(message: core.Cursor) -> str:
    """Decode a cursor from `make_cursor`. Return "" if the request has none."""
    try:
        return name_of(base64.urlsafe_b64decode(message.token.encode()).decode())
    except ValueError as error:
        raise InvalidArgument("cursor", message.token[:64], "it is none of this store's") from error


def relationship_after(message: core.Cursor) -> Relationship | None:
    text = cursor_of(message)
    return parse_relationship(text) if text else None


# --- Values of replies ---


def make_cursor(text: str) -> core.Cursor:
    return core.Cursor(token=base64.urlsafe_b64encode(text.encode()).decode())


def relationship_message(relationship: Relationship) -> core.Relationship:
    message = core.Relationship(
        resource=_reference(relationship.resource),
        relation=relationship.relation,
        subject=subject_message(relationship.subject),
    )
    if relationship.caveat:
        message.optional_caveat.caveat_name = relationship.caveat
        ParseDict(json.loads(json.dumps(dict(relationship.context))), message.optional_caveat.context)
    if relationship.expires is not None:
        message.optional_expires_at.FromDatetime(relationship.expires)
    return message


def update_message(update: Update) -> core.RelationshipUpdate:
    operation = "DELETE" if update.change is Change.DELETE else "TOUCH"
    return core.RelationshipUpdate(
        operation=getattr(core.RelationshipUpdate, f"OPERATION_{operation}"),
        relationship=relationship_message(update.relationship),
    )


def subject_message(subject: Subject) -> core.SubjectReference:
    relation = "" if subject.relation == ITSELF else subject.relation
    return core.SubjectReference(object=_reference(subject.thing), optional_relation=relation)


def permissionship(answer: Answer, kind: Any = messages.CheckPermissionResponse, name: str = "PERMISSIONSHIP") -> Any:
    """Convert a check result to the enum value of `kind` whose name starts with `name`."""
    word = {True: "HAS_PERMISSION", False: "NO_PERMISSION", None: "CONDITIONAL_PERMISSION"}[answer.holds]
    return getattr(kind, f"{name}_{word}")


def missing(answer: Answer) -> core.PartialCaveatInfo | None:
    return core.PartialCaveatInfo(missing_required_context=sorted(answer.missing)) if answer.missing else None


def tree_message(tree: Tree) -> core.PermissionRelationshipTree:
    message = core.PermissionRelationshipTree(expanded_object=_reference(tree.thing), expanded_relation=tree.name)
    match tree:
        case Leaf(subjects=subjects):
            message.leaf.subjects.extend(subject_message(each) for each in subjects)
            message.leaf.SetInParent()
        case Branch(operation=operation, children=children):
            message.intermediate.operation = _OPERATIONS[operation]
            message.intermediate.children.extend(tree_message(each) for each in children)
    return message


def _reference(thing: Thing) -> core.ObjectReference:
    return core.ObjectReference(object_type=thing.type, object_id=thing.id)
