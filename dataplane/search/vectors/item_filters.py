"""Translates the filters of vector searches to SQL conditions on the vectors' metadata.

Every name and value is passed as a parameter. A list in the metadata is equal to each of its elements.
"""

from __future__ import annotations

import json
from typing import Any, Final

from dataplane.errors import InvalidArgument
from dataplane.search.model.filters import (
    AllOf,
    FieldCondition,
    FilterOperator,
    Scalar,
    SearchFilter,
    fields_of,
    like_expression,
)
from dataplane.search.vectors.values import VectorIndex

_RANGES: Final = {FilterOperator.GT: ">", FilterOperator.GTE: ">=", FilterOperator.LT: "<", FilterOperator.LTE: "<="}


class VectorFilterSql:
    """A filter compiled to a `condition` for a WHERE clause, with its `parameters`."""

    def __init__(self, wanted: SearchFilter) -> None:
        self.parameters: dict[str, Any] = {}
        self.condition = self._compile(wanted)

    def _compile(self, search_filter: SearchFilter) -> str:
        if isinstance(search_filter, FieldCondition):
            return f"({self._compare(search_filter)})"
        if not search_filter.filters:
            return "true"
        connective = " AND " if isinstance(search_filter, AllOf) else " OR "
        return f"({connective.join(map(self._compile, search_filter.filters))})"

    def _compare(self, condition: FieldCondition) -> str:
        name, values = condition.field, condition.values
        match condition.operator:
            case FilterOperator.EQ | FilterOperator.IN:
                return self._equals(name, values)
            case FilterOperator.NE | FilterOperator.NIN:
                return f"NOT ({self._equals(name, values)})"
            case FilterOperator.EXISTS:
                return f"{'' if values[0] else 'NOT '}metadata ? {self._bind(name)}::text"
            case FilterOperator.STARTS_WITH:
                return self._if_type("string", name, lambda text: f"starts_with({text}, {self._bind(values[0])}::text)")
            case FilterOperator.LIKE | FilterOperator.NOT_LIKE:
                pattern = self._bind(like_expression(str(values[0])))
                found = self._if_type("string", name, lambda text: f"{text} ~ {pattern}::text")
                return found if condition.operator is FilterOperator.LIKE else f"NOT coalesce({found}, false)"
            case operator:
                return self._in_range(name, _RANGES[operator], values[0])

    def _equals(self, name: str, values: tuple[Scalar, ...]) -> str:
        """Return an equality condition in terms of `@>`, so that it can use the index on the metadata."""
        documents = [json.dumps({name: found}) for value in values for found in (value, [value])]
        return " OR ".join(f"metadata @> {self._bind(document)}::text::jsonb" for document in documents)

    def _in_range(self, name: str, comparison: str, value: Scalar) -> str:
        if isinstance(value, str):
            return self._if_type(
                "string", name, lambda text: f'{text} COLLATE "C" {comparison} {self._bind(value)}::text'
            )
        number = self._bind(json.dumps(value))
        return self._if_type("number", name, lambda text: f"({text})::numeric {comparison} {number}::text::numeric")

    def _if_type(self, kind: str, name: str, condition: Any) -> str:
        field = self._bind(name)
        fits = condition(f"(metadata->>{field}::text)")
        return f"CASE WHEN jsonb_typeof(metadata->{field}::text) = '{kind}' THEN {fits} ELSE false END"

    def _bind(self, value: Any) -> str:
        name = f"f{len(self.parameters)}"
        self.parameters[name] = value
        return f"%({name})s"


def require_filterable(index: VectorIndex, wanted: SearchFilter) -> None:
    """Raise `InvalidArgument` if the filter uses a non-filterable metadata key."""
    hidden = sorted(fields_of(wanted).intersection(index.hidden_keys))
    if hidden:
        raise InvalidArgument(
            "filter", hidden[0], "the index was made with this key among its nonFilterableMetadataKeys"
        )
