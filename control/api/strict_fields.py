"""Rejects unknown fields in requests, and changes that would have no effect, and names them in the error.

Mix `StrictFieldsMixin` into a request serializer before its base class. Serializers without a docstring publish the
mixin's in the OpenAPI document.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any, ClassVar, Final

from rest_framework.exceptions import ValidationError
from rest_framework.renderers import JSONRenderer

MAX_REPORTED_FIELDS = 20
"""The maximum number of unknown fields listed in an error."""
_SETTINGS: Final = (
    "name", "username", "tenant", "app", "region", "node", "path", "description", "object_lock", "weight", "expires_at",
    "policy", "policies", "inline_policies", "groups",
)  # fmt: skip
"""The fields that a caller may expect to change. Other read-only fields are reports, which change by themselves."""


class StrictFieldsMixin:
    """Unknown fields and changes of fixed settings are rejected. A response can be sent back as a request."""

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
            if fixed := self._changed_fixed_settings(data, fields):
                raise ValidationError(
                    {name: [f"This request cannot change it from {now}."] for name, now in fixed.items()}
                )
        return super().to_internal_value(data)  # type: ignore[misc]

    def _changed_fixed_settings(self, data: Mapping[str, Any], fields: Mapping[str, Any]) -> dict[str, str]:
        """Return the present values, as JSON, of the read-only settings for which an update has other ones."""
        names = [name for name in _SETTINGS if name in data and name in fields and fields[name].read_only]
        if "fixed_weight" in data:  # A store's weight follows from it, so a repeated request has an outdated one.
            names = [name for name in names if name != "weight"]
        if not names or (instance := self.instance) is None:  # type: ignore[attr-defined]
            return {}
        present = json.loads(JSONRenderer().render(self.to_representation(instance)))  # type: ignore[attr-defined]
        return {name: json.dumps(present.get(name)) for name in names if data[name] != present.get(name)}
