"""Translates search filters to SQL conditions on `object_version`. `object_fields` defines the field names.

All values and tag names are passed as query parameters.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from decimal import Decimal
from typing import Any, Final

from dataplane.contracts.objects import LINK_METADATA
from dataplane.errors import InvalidArgument
from dataplane.metadata.records.rows import STANDARD
from dataplane.search.model.filters import AllOf, FieldCondition, FilterOperator, Scalar, SearchFilter, like_expression
from dataplane.search.model.object_fields import ANY_TAG, DEFAULT_CONTENT_TYPE, METADATA, TAG
from dataplane.search.model.periods import Period, parse_period

_TEXT_COLUMNS: Final[Mapping[str, str]] = {
    "key": "key",
    "etag": "etag",
    "content_type": f"coalesce(content_type, '{DEFAULT_CONTENT_TYPE}')",
    "storage_class": f"coalesce(storage_class, '{STANDARD}')",
}
_SEARCHABLE_METADATA: Final = "CASE WHEN seal IS NULL OR seal->>'kind' <> 'customer' THEN user_metadata END"
"""The SQL for searchable user metadata. It excludes SSE-C objects, whose metadata requires the customer's key."""
_NUMBER: Final = r"^[+-]?[0-9]{1,30}([.][0-9]{1,30})?$"
_DAY: Final = re.compile("[0-9]{4}-[0-9]{2}-[0-9]{2}")
_TIMESTAMP: Final = "^[0-9]{4}-[0-9]{2}-[0-9]{2}[Tt ][0-9]{2}:?[0-9]{2}"
_COMPARISONS: Final[Mapping[FilterOperator, str]] = {
    FilterOperator.EQ: "=",
    FilterOperator.NE: "IS DISTINCT FROM",
    FilterOperator.GT: ">",
    FilterOperator.GTE: ">=",
    FilterOperator.LT: "<",
    FilterOperator.LTE: "<=",
}


class FilterSql:
    """A filter compiled to a WHERE `condition` and its `parameters`.

    The condition never evaluates to NULL. The constructor raises `InvalidArgument` for an invalid filter.
    """

    def __init__(self, wanted: SearchFilter) -> None:
        self.parameters: dict[str, Any] = {}
        self.condition = self._compile(wanted)

    def _compile(self, search_filter: SearchFilter) -> str:
        if isinstance(search_filter, FieldCondition):
            return f"coalesce({self._compare(search_filter)}, false)"
        if not search_filter.filters:
            return "true"
        connective = " AND " if isinstance(search_filter, AllOf) else " OR "
        return f"({connective.join(map(self._compile, search_filter.filters))})"

    def _compare(self, condition: FieldCondition) -> str:
        if condition.operator in (FilterOperator.LIKE, FilterOperator.NOT_LIKE):
            return _negated(condition.operator, self._like(condition))
        match condition.field:
            case "size":
                return self._ordered(condition, "size", "numeric", _size)
            case "modified":
                return self._ordered(condition, "created", "timestamptz", _period)
            case name:
                return self._text(condition, self._text_of(name))

    def _like(self, condition: FieldCondition) -> str:
        """Return the SQL for `$like`, which also ignores the case of a tag's name."""
        name = condition.field
        if name in ("size", "modified"):
            raise _invalid_condition(condition, f"{name} is no text; compare it with $gte and $lt")
        matches = f"~ {self._bind(like_expression(str(condition.values[0])))}::text"
        if name in _TEXT_COLUMNS or name.lower().startswith(METADATA):
            return f"{self._text_of(name)} {matches}"
        if name == ANY_TAG:
            wanted = f"tag.name {matches} OR tag.value {matches}"
        else:
            wanted = f"tag.name ~ {self._bind(like_expression(name.removeprefix(TAG)))}::text AND tag.value {matches}"
        tagged = f"EXISTS (SELECT FROM jsonb_each_text(tags) AS tag (name, value) WHERE {wanted})"
        return tagged if name.startswith(TAG) else f"{tagged} OR {self._text_of(name)} {matches}"

    def _text_of(self, name: str) -> str:
        if name in _TEXT_COLUMNS:
            return _TEXT_COLUMNS[name]
        if name.startswith(TAG):
            return f"(tags->>{self._bind(name.removeprefix(TAG))}::text)"
        metadata = name.lower().removeprefix(METADATA)
        found = f"(({_SEARCHABLE_METADATA})->>{self._bind(metadata)}::text)"
        if metadata == LINK_METADATA:  # A filter would reveal a link's target piece by piece.
            found = f"(CASE WHEN size > 0 THEN {found} END)"
        if name.lower().startswith(METADATA):
            return found
        return f"coalesce(tags->>{self._bind(name)}::text, {found})"

    def _ordered(
        self,
        condition: FieldCondition,
        column: str,
        kind: str,
        read: Callable[[FieldCondition, Scalar], tuple[Any, Any]],
    ) -> str:
        """Return the SQL for a condition on a numeric or time column.

        `read` returns the lowest and highest value that an operand stands for, such as the start and end of a day.
        """
        operator = condition.operator
        if operator is FilterOperator.EXISTS:
            return str(condition.values[0]).lower()
        if operator is FilterOperator.STARTS_WITH:
            raise _invalid_condition(condition, f"{condition.field} is no text; compare it with $gte and $lt")
        spans = [read(condition, value) for value in condition.values]
        if operator in (FilterOperator.GTE, FilterOperator.LT, FilterOperator.GT, FilterOperator.LTE):
            first, last = spans[0]
            bound = first if operator in (FilterOperator.GTE, FilterOperator.LT) else last
            return f"{column} {_COMPARISONS[operator]} {self._bind(bound)}::{kind}"
        within = (
            f"{column} BETWEEN {self._bind(first)}::{kind} AND {self._bind(last)}::{kind}" for first, last in spans
        )
        return _negated(operator, " OR ".join(within))

    def _text(self, condition: FieldCondition, column: str) -> str:
        operator, values = condition.operator, condition.values
        if operator is FilterOperator.EXISTS:
            return f"{column} IS {'NOT ' if values[0] else ''}NULL"
        if operator is FilterOperator.STARTS_WITH:
            return f"starts_with({column}, {self._bind(values[0])}::text)"
        # A date matches the whole day in tags and metadata too.
        days = [] if condition.field in _TEXT_COLUMNS else [value for value in values if _is_day(value)]
        if operator in (FilterOperator.IN, FilterOperator.NIN):
            on_days = f" OR {self._in_list(_day_of(column), days)}" if days else ""
            return _negated(operator, self._in_list(column, values) + on_days)
        return self._compared(_day_of(column) if days else column, _COMPARISONS[operator], values[0])

    def _in_list(self, column: str, values: Sequence[Scalar]) -> str:
        texts = [_as_text(value) for value in values if isinstance(value, str | bool)]
        found = [f"{column} = ANY ({self._bind(texts)}::text[])"] if texts else []
        found += [self._compared(column, "=", value) for value in values if not isinstance(value, str | bool)]
        return " OR ".join(found)

    def _compared(self, column: str, comparison: str, value: Scalar) -> str:
        if isinstance(value, str | bool):
            return f'{column} COLLATE "C" {comparison} {self._bind(_as_text(value))}::text'
        number = f"CASE WHEN {column} ~ '{_NUMBER}' THEN ({column})::numeric END"
        return f"{number} {comparison} {self._bind(Decimal(repr(value)))}::numeric"

    def _bind(self, value: Any) -> str:
        name = f"f{len(self.parameters)}"
        self.parameters[name] = value
        return f"%({name})s"


def _negated(operator: FilterOperator, condition: str) -> str:
    is_negation = operator in (FilterOperator.NIN, FilterOperator.NE, FilterOperator.NOT_LIKE)
    return f"NOT coalesce({condition}, false)" if is_negation else f"({condition})"


def _as_text(value: str | bool) -> str:
    return value if isinstance(value, str) else str(value).lower()


def _size(condition: FieldCondition, value: Scalar) -> tuple[Decimal, Decimal]:
    is_digits = isinstance(value, str) and value.isascii() and value.isdigit() and len(value) <= 20
    if isinstance(value, str | bool) and not is_digits:
        raise _invalid_condition(condition, "the size is a number of bytes")
    size = Decimal(str(value))
    return size, size


def _period(condition: FieldCondition, value: Scalar) -> Period:
    try:
        return parse_period(value if isinstance(value, str) else "")
    except OverflowError, ValueError:
        reason = "it must be a date or time, as 2026, 2026-01, 2026-01-31 or 2026-01-31T12:00:00Z"
        raise _invalid_condition(condition, reason) from None


def _is_day(value: Scalar) -> bool:
    return isinstance(value, str) and _DAY.fullmatch(value) is not None


def _day_of(column: str) -> str:
    """Return SQL that truncates timestamp text to its date, ignoring the zone, and leaves other text unchanged."""
    return f"CASE WHEN {column} ~ '{_TIMESTAMP}' THEN left({column}, 10) ELSE {column} END"


def _invalid_condition(condition: FieldCondition, reason: str) -> InvalidArgument:
    values = ", ".join(map(str, condition.values))
    return InvalidArgument(f"filter.{condition.field}.{condition.operator}", values[:64], reason)
