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
from dataplane.relations import ELLIPSIS
from dataplane.relations.api_types import (
    CheckRequest,
    RelationshipFilter,
    RelationshipPrecondition,
    RelationshipUpdate,
    UpdateKind,
)
from dataplane.relations.changes import SnapshotNotKept
from dataplane.relations.evaluate import PermissionResult
from dataplane.relations.relationship import (
    ObjectRef,
    Relationship,
    Subject,
    check_id,
    check_names,
    check_type,
    parse_relationship,
)
from dataplane.relations.tree import Branch, ExpansionTree, Leaf, SetOperation
from dataplane.runtime.url_safe_base64 import decode_url_safe
from dataplane.search.model.filters import is_storable

_CHANGES = {
    core.RelationshipUpdate.OPERATION_CREATE: UpdateKind.CREATE,
    core.RelationshipUpdate.OPERATION_TOUCH: UpdateKind.TOUCH,
    core.RelationshipUpdate.OPERATION_DELETE: UpdateKind.DELETE,
}
_OPERATIONS = {
    SetOperation.UNION: core.AlgebraicSubjectSet.OPERATION_UNION,
    SetOperation.INTERSECTION: core.AlgebraicSubjectSet.OPERATION_INTERSECTION,
    SetOperation.EXCLUSION: core.AlgebraicSubjectSet.OPERATION_EXCLUSION,
}


def check_consistency(request: Any) -> None:
    """Raise `SnapshotNotKept` if an exact snapshot is requested.

    Responses are always current, which satisfies all other consistency levels.
    """
    if request.consistency.HasField("at_exact_snapshot"):
        raise SnapshotNotKept


# --- Values of requests ---


def object_ref_of(reference: core.ObjectReference) -> ObjectRef:
    check_type(reference.object_type)
    check_id(reference.object_id)
    return ObjectRef(reference.object_type, reference.object_id)


def subject_of(reference: core.SubjectReference) -> Subject:
    check_type(reference.object.object_type)
    identity, relation = validate_name(reference.object.object_id), validate_name(reference.optional_relation)
    return Subject(reference.object.object_type, identity, relation or ELLIPSIS)


def validate_name(text: str) -> str:
    """Validate and return a name. Raises `InvalidArgument` if it cannot be used in a database query."""
    if not is_storable(text):
        raise InvalidArgument("name", text[:64], "no name has a NUL character")
    return text


def context_of(context: Struct) -> dict[str, Any]:
    """Convert a caveat context to a dictionary. Whole numbers become ints, since a Struct has only floats."""
    return {name: _restore_ints(value) for name, value in MessageToDict(context).items()}


def _restore_ints(value: Any) -> Any:
    match value:
        case float() if value.is_integer():
            return int(value)
        case dict():
            return {name: _restore_ints(each) for name, each in value.items()}
        case list():
            return [_restore_ints(each) for each in value]
    return value


def question_of(request: Any) -> CheckRequest:
    """Convert a permission check request, or one item of a bulk check, to a `CheckRequest`."""
    context = context_of(request.context)
    return CheckRequest(
        object_ref_of(request.resource), validate_name(request.permission), subject_of(request.subject), context
    )


def relationship_of(message: core.Relationship) -> Relationship:
    expires = None
    if message.HasField("optional_expires_at"):
        expires = message.optional_expires_at.ToDatetime(tzinfo=UTC)
    relationship = Relationship(
        ObjectRef(message.resource.object_type, message.resource.object_id),
        message.relation,
        subject_of(message.subject),
        message.optional_caveat.caveat_name,
        context_of(message.optional_caveat.context),
        expires,
    )
    check_names(relationship)
    return relationship


def update_of(message: core.RelationshipUpdate) -> RelationshipUpdate:
    change = _CHANGES.get(message.operation)
    if change is None:
        raise InvalidArgument("operation", message.operation, "choose CREATE, TOUCH or DELETE")
    return RelationshipUpdate(change, relationship_of(message.relationship))


def filter_of(message: messages.RelationshipFilter) -> RelationshipFilter:
    if message.optional_resource_id and message.optional_resource_id_prefix:
        prefix = message.optional_resource_id_prefix
        raise InvalidArgument("optional_resource_id_prefix", prefix, "give an id or what ids begin with, not both")
    subject = message.optional_subject_filter
    relation = None
    if subject.HasField("optional_relation"):
        relation = validate_name(subject.optional_relation.relation) or ELLIPSIS
    return RelationshipFilter(
        object_type=validate_name(message.resource_type) or None,
        object_id=validate_name(message.optional_resource_id) or None,
        object_id_prefix=validate_name(message.optional_resource_id_prefix) or None,
        relation=validate_name(message.optional_relation) or None,
        subject_type=validate_name(subject.subject_type) or None,
        subject_id=validate_name(subject.optional_subject_id) or None,
        subject_relation=relation,
    )


def condition_of(message: messages.Precondition) -> RelationshipPrecondition:
    if message.operation not in (
        messages.Precondition.OPERATION_MUST_MATCH,
        messages.Precondition.OPERATION_MUST_NOT_MATCH,
    ):
        raise InvalidArgument("precondition", message.operation, "choose MUST_MATCH or MUST_NOT_MATCH")
    return RelationshipPrecondition(
        filter_of(message.filter), message.operation == messages.Precondition.OPERATION_MUST_MATCH
    )


def cursor_of(message: core.Cursor) -> str:
    """Decode a cursor from `make_cursor`. Return "" if the request has none."""
    try:
        return validate_name(decode_url_safe(message.token).decode())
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


def update_message(update: RelationshipUpdate) -> core.RelationshipUpdate:
    operation = "DELETE" if update.change is UpdateKind.DELETE else "TOUCH"
    return core.RelationshipUpdate(
        operation=getattr(core.RelationshipUpdate, f"OPERATION_{operation}"),
        relationship=relationship_message(update.relationship),
    )


def subject_message(subject: Subject) -> core.SubjectReference:
    relation = "" if subject.relation == ELLIPSIS else subject.relation
    return core.SubjectReference(object=_reference(subject.thing), optional_relation=relation)


def permissionship(
    answer: PermissionResult, kind: Any = messages.CheckPermissionResponse, name: str = "PERMISSIONSHIP"
) -> Any:
    """Convert a permission check result to a SpiceDB enum value, such as `PERMISSIONSHIP_HAS_PERMISSION`.

    `kind` defines the enum values, and `name` is the prefix of their names.
    """
    word = {True: "HAS_PERMISSION", False: "NO_PERMISSION", None: "CONDITIONAL_PERMISSION"}[answer.holds]
    return getattr(kind, f"{name}_{word}")


def partial_caveat_info(answer: PermissionResult) -> core.PartialCaveatInfo | None:
    return core.PartialCaveatInfo(missing_required_context=sorted(answer.missing)) if answer.missing else None


def tree_message(tree: ExpansionTree) -> core.PermissionRelationshipTree:
    message = core.PermissionRelationshipTree(expanded_object=_reference(tree.thing), expanded_relation=tree.name)
    match tree:
        case Leaf(subjects=subjects):
            message.leaf.subjects.extend(subject_message(each) for each in subjects)
            message.leaf.SetInParent()
        case Branch(operation=operation, children=children):
            message.intermediate.operation = _OPERATIONS[operation]
            message.intermediate.children.extend(tree_message(each) for each in children)
    return message


def _reference(object_ref: ObjectRef) -> core.ObjectReference:
    return core.ObjectReference(object_type=object_ref.type, object_id=object_ref.id)
