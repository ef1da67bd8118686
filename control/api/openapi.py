"""Adds summaries, error responses and examples to the OpenAPI document."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any, Final

from drf_spectacular.extensions import OpenApiSerializerFieldExtension
from drf_spectacular.openapi import AutoSchema
from drf_spectacular.utils import Direction, OpenApiParameter

from control.api.examples import example_of
from control.api.name_lookup import NameLookupMixin

_NOUNS: Final = {
    "access": ("an access entry", "access entries"),
    "apps": ("an app", "apps"),
    "audit": ("an entry of the audit trail", "the audit trail, newest first"),
    "buckets": ("a bucket", "buckets"),
    "cells": ("a failure domain", "failure domains"),
    "credentials": ("a credential", "credentials"),
    "encryption-keys": ("an encryption key", "encryption keys"),
    "iam/groups": ("an IAM group", "IAM groups"),
    "iam/policies": ("a managed policy", "managed policies"),
    "iam/roles": ("an IAM role", "IAM roles"),
    "iam/users": ("an IAM user", "IAM users"),
    "leases": ("a lease", "leases of periodic jobs"),
    "nodes": ("a node", "nodes"),
    "regions": ("a region", "regions"),
    "remotes": ("a remote S3 endpoint", "remote S3 endpoints"),
    "stores": ("a store", "stores"),
    "tasks": ("a background task", "background tasks"),
    "tenants": ("a tenant", "tenants"),
    "tiers": ("a remote tier", "remote tiers"),
    "tokens": ("a REST token", "REST tokens"),
    "users": ("a console user", "console users"),
    "webhooks": ("a webhook", "webhooks"),
}
_VERBS: Final = {
    "list": "List {1}",
    "create": "Create {0}",
    "retrieve": "Show {0}",
    "partial_update": "Change {0}",
    "destroy": "Delete {0}",
}
_CLAUSE: Final = re.compile(r"(.+?)(?:[:;.]\s|[:;.]?$)")

PROBLEMS: Final = {
    "400": ("BadRequest", "A field or parameter is unknown, missing or wrong: `fields` names it."),
    "401": ("Unauthorized", "No token, or one that is not valid any more."),
    "403": ("Forbidden", "The user's role or the token's scope does not allow it."),
    "404": ("NotFound", "Something that the request names does not exist."),
    "409": ("Conflict", "The state of the resource does not allow it: `detail` says what to do first."),
    "default": ("Problem", "Any other error, as an overload (503)."),
}
_PROBLEM_TYPE: Final = "application/problem+json"


def resource_name(path: str) -> str:
    """Return the resource name in a path below `/api/v1/`: its first segment, or the first two for IAM."""
    first, _, rest = path.strip("/").partition("/")
    return f"{first}/{rest.partition('/')[0]}" if first == "iam" else first


class DescribedSchema(AutoSchema):
    """The schema class (DRF's DEFAULT_SCHEMA_CLASS) that gives each operation a summary and error responses."""

    def get_summary(self) -> str:
        noun = resource_name(re.sub(self.path_prefix, "", self.path))
        action = getattr(self.view, "action", "")
        if action in _VERBS and noun in _NOUNS:
            return _VERBS[action].format(*_NOUNS[noun])
        clause = _CLAUSE.match(" ".join(self.get_description().split()))
        return clause[1] if clause else ""

    def get_override_parameters(self) -> list[Any]:
        if isinstance(self.view, NameLookupMixin) and "{id}" in self.path:
            return [OpenApiParameter("id", str, OpenApiParameter.PATH, description="Its number, or `TENANT/NAME`.")]
        return []

    def _get_response_bodies(self, direction: Direction = "response") -> dict[str, Any]:
        found: dict[str, Any] = super()._get_response_bodies(direction)
        for status in self._problems():
            found.setdefault(status, {"$ref": f"#/components/responses/{PROBLEMS[status][0]}"})
        return found

    def _problems(self) -> Iterator[str]:
        writes = self.method != "GET"
        parameters = self._get_parameters()
        if writes or any(each["in"] == "query" for each in parameters):
            yield "400"
        if self.get_auth():
            yield "401"
            if writes:
                yield "403"
        if writes or parameters:
            yield "404"
        if writes:
            yield "409"
        yield "default"


class AppFieldExtension(OpenApiSerializerFieldExtension):  # type: ignore[no-untyped-call]
    target_class = "control.api.name_lookup.AppField"

    def map_serializer_field(self, auto_schema: Any, direction: str) -> dict[str, Any]:
        if direction == "response":
            return {"type": "integer"}
        return {"oneOf": [{"type": "integer"}, {"type": "string"}], "description": "Its number, or `TENANT/NAME`."}


def complete(result: dict[str, Any], **_: Any) -> dict[str, Any]:
    """Add the shared error responses and the schema examples. This is a drf-spectacular postprocessing hook."""
    components = result["components"]
    components["responses"] = {
        name: {
            "description": text,
            "content": {_PROBLEM_TYPE: {"schema": {"$ref": "#/components/schemas/Problem"}}},
        }
        for name, text in PROBLEMS.values()
    }
    components["schemas"]["Problem"] = _PROBLEM
    for name, schema in components["schemas"].items():
        if schema.get("properties") and not name.startswith("Paginated"):
            schema["example"] = example_of(name, components["schemas"])
    components["schemas"] = dict(sorted(components["schemas"].items()))
    return result


_PROBLEM: Final[dict[str, Any]] = {
    "type": "object",
    "description": "An error (RFC 9457).",
    "required": ["type", "title", "status", "detail", "request_id"],
    "properties": {
        "type": {"type": "string", "description": "Stable, for programs to compare."},
        "title": {"type": "string"},
        "status": {"type": "integer"},
        "detail": {"type": "string", "description": "What was wrong, and what to do."},
        "request_id": {"type": "string", "description": "As in the node's logs and the audit trail."},
        "fields": {"description": "For invalid requests: the messages of each field."},
    },
}
