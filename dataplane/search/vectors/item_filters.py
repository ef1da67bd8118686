"""Translates the filters of vector searches to SQL conditions on the vectors' metadata.

Every name and value is passed as a parameter. A list in the metadata is equal to each of its elements.
"""

from __future__ import annotations

import json
from typing import Any, Final

from dataplane.errors import InvalidArgument
from dataplane.search.model.filters import AllOf, Condition, Filter, Operator, Scalar, fields_of
from dataplane.search.vectors.values import VectorIndex

_RANGES: Final = {Operator.GT: ">", Operator.GTE: ">=", Operator.LT: "<", Operator.LTE: "<="}


class ItemFilter:
    """A filter compiled to a `condition` for a WHERE clause, with its `parameters`."""

    def __init__(self, wanted: Filter) -> None:
        self.parameters: dict[str, Any] = {}
        self.condition = self._of(wanted)

    def _of(self, wanted: Filter) -> str:
        if isinstance(wanted, Condition):
            return f"({self._compare(wanted)})"
        if not wanted.filters:
            return "true"
        return f"({(' AND ' if isinstance(wanted, AllOf) else ' OR ').join(map(self._of, wanted.filters))})"

    def _compare(self, condition: Condition) -> str:
        name, values = condition.field, condition.values
        match condition.operator:
            case Operator.EQ | Operator.IN:
                return self._equals(name, values)
            case Operator.NE | Operator.NIN:
                return f"NOT ({self._equals(name, values)})"
            case Operator.EXISTS:
                return f"{'' if values[0] else 'NOT '}metadata ? {self._add(name)}::text"
            case Operator.STARTS_WITH:
                return self._of_kind("string", name, lambda text: f"starts_with({text}, {self._add(values[0])}::text)")
            case operator:
                return self._in_range(name, _RANGES[operator], values[0])

    def _equals(self, name: str, values: tuple[Scalar, ...]) -> str:
        """Return an equality condition in terms of `@>`, so that it can use the index on the metadata."""
        documents = [json.dumps({name: found}) for value in values for found in (value, [value])]
        return " OR ".join(f"metadata @> {self._add(document)}::text::jsonb" for document in documents)

    def _in_range(self, name: str, comparison: str, value: Scalar) -> str:
        if isinstance(value, str):
            return self._of_kind(
                "string", name, lambda text: f'{text} COLLATE "C" {comparison} {self._add(value)}::text'
            )
        number = self._add(json.dumps(value))
        return self._of_kind("number", name, lambda text: f"({text})::numeric {comparison} {number}::text::numeric")

    def _of_kind(self, kind: str, name: str, condition: Any) -> str:
        field = self._add(name)
        fits = condition(f"(metadata->>{field}::text)")
        return f"CASE WHEN jsonb_typeof(metadata->{field}::text) = '{kind}' THEN {fits} ELSE false END"

    def _add(self, value: Any) -> str:
        name = f"f{len(self.parameters)}"
        self.parameters[name] = value
        return f"%({name})s"


def require_filterable(index: VectorIndex, wanted: Filter) -> None:
    """Raise `InvalidArgument` if the filter uses a non-filterable metadata key."""
    hidden = sorted(fields_of(wanted).intersection(index.hidden_keys))
    if hidden:
        raise InvalidArgument(
            "filter", hidden[0], "the index was made with this key among its nonFilterableMetadataKeys"
        )
