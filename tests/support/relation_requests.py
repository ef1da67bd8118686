"""Generates a request for every SpiceDB API method from its descriptor. All refer to the same relationship."""

from __future__ import annotations

from typing import Any, Final

from authzed.api.v1 import permission_service_pb2, schema_service_pb2, watch_service_pb2
from google.protobuf.descriptor import FieldDescriptor, MethodDescriptor
from google.protobuf.message_factory import GetMessageClass

RELATION_METHODS: Final[dict[str, MethodDescriptor]] = {
    method.name: method
    for file in (permission_service_pb2, schema_service_pb2, watch_service_pb2)
    for service in file.DESCRIPTOR.services_by_name.values()
    for method in service.methods
}
SCHEMA: Final = "definition user {}\ndefinition folder { relation reader: user permission view = reader }"
RESOURCE: Final = {"object_type": "folder", "object_id": "secret"}
SUBJECT: Final = {"object_type": "user", "object_id": "ann"}
TEXTS: Final = {
    "permission": "view",
    "relation": "reader",
    "resource_type": "folder",
    "optional_resource_id": "secret",
    "subject_type": "user",
    "resource_object_type": "folder",
    "subject_object_type": "user",
    "schema": SCHEMA,
    "comparison_schema": SCHEMA,
    "definition_name": "folder",
    "relation_name": "reader",
    "permission_name": "view",
}
LEFT_OUT: Final = ("Consistency", "Cursor", "ZedToken", "Struct", "Precondition", "ContextualizedCaveat", "Timestamp")


def relation_request_of(method: MethodDescriptor) -> Any:
    """What the owner of `RESOURCE` would ask, as far as names tell."""
    return _fill(GetMessageClass(method.input_type)(), RESOURCE)


def _fill(message: Any, thing: dict[str, str]) -> Any:
    texts = TEXTS | thing
    for field in message.DESCRIPTOR.fields:
        if field.message_type is not None:
            if field.message_type.name not in LEFT_OUT and not field.name.startswith("optional_"):
                part = getattr(message, field.name)
                _fill(part.add() if field.is_repeated else part, SUBJECT if field.name == "subject" else thing)
                if not field.is_repeated:
                    part.SetInParent()
        elif field.name == "operation":
            message.operation = 2  # touch
        elif field.name in texts and field.type == FieldDescriptor.TYPE_STRING and not field.is_repeated:
            setattr(message, field.name, texts[field.name])
    return message
