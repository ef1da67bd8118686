"""Serializer fields shared by the IAM resources: policy documents, tags and managed policy names."""

from __future__ import annotations

import json
from typing import Any

from drf_spectacular.utils import extend_schema_field
from rest_framework import serializers

from control.services.iam import entities

_OBJECT = {"type": "object", "additionalProperties": {}}


@extend_schema_field(_OBJECT)
class DocumentField(serializers.Field[str, Any, Any, Any]):
    """A policy document, which is a JSON object in the API and is stored as text."""

    def to_internal_value(self, data: Any) -> str:
        if not isinstance(data, dict):
            raise serializers.ValidationError(
                'A policy is a JSON object: {"Version": "2012-10-17", "Statement": [...]}.'
            )
        return json.dumps(data, ensure_ascii=False)

    def to_representation(self, value: str) -> Any:
        return json.loads(value)


@extend_schema_field({"type": "object", "additionalProperties": _OBJECT})
class InlinePoliciesField(serializers.Field[Any, Any, Any, Any]):
    """The inline policy documents, keyed by policy name."""

    def to_representation(self, value: Any) -> dict[str, Any]:
        return {policy.name: json.loads(policy.text) for policy in value.all()}


class PolicyNameField(serializers.CharField):
    """The name of a managed policy: `TENANT/NAME`, or `aws/NAME` for an AWS managed policy."""

    def to_representation(self, value: Any) -> str:
        return entities.label(value)


class TagsField(serializers.DictField):
    child = serializers.CharField(allow_blank=True, trim_whitespace=False)

    def to_internal_value(self, data: Any) -> Any:
        for key in data if isinstance(data, dict) else ():
            self.child.run_validation(key)
        return super().to_internal_value(data)
