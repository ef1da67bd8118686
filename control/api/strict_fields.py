"""Rejects unknown fields in requests and names them in the error.

Mix `StrictFieldsMixin` into a request serializer before its base class. Serializers without a docstring publish the
mixin's in the OpenAPI document.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar

from rest_framework.exceptions import ValidationError

MAX_REPORTED_FIELDS = 20
"""The maximum number of unknown fields listed in an error."""


class StrictFieldsMixin:
    """Unknown fields in a request are rejected. Read-only fields are ignored, so a response can be sent back."""

    ignored: ClassVar[frozenset[str]] = frozenset()
    """The fields of the resource that this request accepts but ignores."""

    def to_internal_value(self, data: Any) -> Any:
        if isinstance(data, Mapping):
            fields: Mapping[str, Any] = self.fields  # type: ignore[attr-defined]
            unknown = [name for name in data if name not in fields and name not in self.ignored]
            if unknown:
                known = ", ".join(sorted(name for name, field in fields.items() if not field.read_only))
                raise ValidationError(
                    {str(name): [f"Unknown field; choose from {known}."] for name in unknown[:MAX_REPORTED_FIELDS]}
                )
        return super().to_internal_value(data)  # type: ignore[misc]
