"""Parses search filters, which use the filter language of S3 Vectors, into a tree.

    {"team": "blue"}                                       equal
    {"size": {"$gte": 1024, "$lt": 4096}}                  all conditions on a field must hold
    {"$or": [{"team": "blue"}, {"key": {"$startsWith": "reports/"}}]}

Unlike in S3 Vectors, `$gt` and the other range operators also compare strings, so that dates can be compared. `$ne` and
`$nin` also match if the field does not exist.
"""

from __future__ import annotations

import enum
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from dataplane.errors import InvalidArgument

MAX_CONDITIONS: Final = 64
MAX_VALUES: Final = 256
"""The maximum number of values in one `$in` or `$nin`."""
MAX_DEPTH: Final = 8
"""The maximum nesting depth of `$and` and `$or`."""
MAX_TEXT: Final = 2_048
"""The maximum length of a value in characters. It matches the S3 Vectors limit for all filterable metadata."""
MAX_NAME: Final = 256

type Scalar = str | float | bool


class FilterOperator(enum.StrEnum):
    EQ = "$eq"
    NE = "$ne"
    GT = "$gt"
    GTE = "$gte"
    LT = "$lt"
    LTE = "$lte"
    IN = "$in"
    NIN = "$nin"
    EXISTS = "$exists"
    STARTS_WITH = "$startsWith"
    LIKE = "$like"
    NOT_LIKE = "$notLike"


@dataclass(frozen=True, slots=True)
class FieldCondition:
    """A comparison on one field. `values` has exactly one value, except for `$in` and `$nin`."""

    field: str
    operator: FilterOperator
    values: tuple[Scalar, ...]


@dataclass(frozen=True, slots=True)
class AllOf:
    filters: tuple[SearchFilter, ...]


@dataclass(frozen=True, slots=True)
class AnyOf:
    filters: tuple[SearchFilter, ...]


type SearchFilter = FieldCondition | AllOf | AnyOf

MATCH_ALL: Final = AllOf(())

_GROUPS: Final[Mapping[str, type[AllOf | AnyOf]]] = {"$and": AllOf, "$or": AnyOf}
_RANGES: Final = frozenset((FilterOperator.GT, FilterOperator.GTE, FilterOperator.LT, FilterOperator.LTE))
_ON_TEXTS: Final = frozenset((FilterOperator.STARTS_WITH, FilterOperator.LIKE, FilterOperator.NOT_LIKE))
_LISTS: Final = frozenset((FilterOperator.IN, FilterOperator.NIN))
_MAX_NUMBER: Final = 1e300


def parse_filter(document: object) -> SearchFilter:
    """Build a filter from decoded JSON. Raises `InvalidArgument` with the path, the value and what was expected."""
    found = _group(document, "filter", 0)
    if (count := _count_conditions(found)) > MAX_CONDITIONS:
        raise InvalidArgument("filter", f"{count} conditions", f"at most {MAX_CONDITIONS} are compared at once")
    return found


def fields_of(wanted: SearchFilter) -> frozenset[str]:
    if isinstance(wanted, FieldCondition):
        return frozenset((wanted.field,))
    return frozenset[str]().union(*map(fields_of, wanted.filters))


def like_expression(pattern: str) -> str:
    """Return the PostgreSQL regular expression for an operand of `$like`.

    It spells out both cases of each letter, because a database with the locale C knows only those of ASCII.
    """

    def expression(character: str) -> str:
        if character == "*":
            return ".*"
        forms = sorted({character, character.lower(), character.upper()})
        return re.escape(character) if len(forms) == 1 else f"(?:{'|'.join(forms)})"

    return f"^{''.join(map(expression, re.sub(r'[*]+', '*', pattern)))}$"


def _count_conditions(node: SearchFilter) -> int:
    return 1 if isinstance(node, FieldCondition) else sum(map(_count_conditions, node.filters))


def _group(document: object, path: str, depth: int) -> SearchFilter:
    if not isinstance(document, dict):
        raise InvalidArgument(path, _abbreviate(document), 'it must be an object, as {"team": "blue"}')
    if depth > MAX_DEPTH:
        raise InvalidArgument(path, _abbreviate(document), f"$and and $or can be nested {MAX_DEPTH} deep")
    found: list[SearchFilter] = []
    for name, value in document.items():
        where = f"{path}.{name}"
        if name in _GROUPS:
            if not isinstance(value, list) or not value:
                raise InvalidArgument(where, _abbreviate(value), "it must be a list with at least one filter")
            parts = (_group(each, f"{where}[{number}]", depth + 1) for number, each in enumerate(value))
            found.append(_GROUPS[name](tuple(parts)))
        elif name.startswith("$"):
            raise InvalidArgument(path, name, f"here belongs the name of a field, $and or $or{_hint(name)}")
        else:
            found += _field_conditions(_name(name, where), value, where)
    return found[0] if len(found) == 1 else AllOf(tuple(found))


def _field_conditions(name: str, value: object, path: str) -> list[SearchFilter]:
    if not isinstance(value, dict):
        return [FieldCondition(name, FilterOperator.EQ, (_scalar(value, path),))]
    if not value:
        raise InvalidArgument(path, "{}", 'say what it is compared with, as {"$eq": "blue"}')
    found: list[SearchFilter] = []
    for word, operand in value.items():
        try:
            operator = FilterOperator(word)
        except ValueError:
            raise InvalidArgument(path, word, f"the operators are {', '.join(FilterOperator)}") from None
        found.append(FieldCondition(name, operator, _operands(operator, operand, f"{path}.{word}")))
    return found


def _operands(operator: FilterOperator, operand: object, path: str) -> tuple[Scalar, ...]:
    if operator in _LISTS:
        if not isinstance(operand, list) or not 0 < len(operand) <= MAX_VALUES:
            raise InvalidArgument(path, _abbreviate(operand), f"it must be a list of 1 to {MAX_VALUES} values")
        return tuple(_scalar(each, f"{path}[{number}]") for number, each in enumerate(operand))
    value = _scalar(operand, path)
    if operator is FilterOperator.EXISTS and not isinstance(value, bool):
        raise InvalidArgument(path, _abbreviate(operand), "it must be true or false")
    if operator in _ON_TEXTS and not isinstance(value, str):
        raise InvalidArgument(path, _abbreviate(operand), "it must be a text")
    if operator in _RANGES and isinstance(value, bool):
        raise InvalidArgument(path, _abbreviate(operand), "it must be a number or a text")
    return (value,)


def _scalar(value: object, path: str) -> Scalar:
    if isinstance(value, str):
        if len(value) > MAX_TEXT:
            raise InvalidArgument(path, f"{value[:32]}...", f"a text can have {MAX_TEXT} characters")
        if not is_storable(value):
            raise InvalidArgument(path, _abbreviate(value), "it has characters that no stored text has")
        return value
    if isinstance(value, bool):
        return value
    if isinstance(value, int | float) and abs(value) <= _MAX_NUMBER:  # This also rejects NaN.
        return value
    raise InvalidArgument(path, _abbreviate(value), "it must be a text, a number, true or false")


def _name(name: str, path: str) -> str:
    if not name or len(name) > MAX_NAME or not is_storable(name):
        raise InvalidArgument(path[:MAX_NAME], name[:32], f"the name of a field has 1 to {MAX_NAME} characters")
    return name


def is_storable(text: str) -> bool:
    """Return whether PostgreSQL can store the text, which must have no NUL and be encodable as UTF-8."""
    return "\0" not in text and (text.isascii() or not any("\ud800" <= each <= "\udfff" for each in text))


def _hint(name: str) -> str:
    return f'; {name} belongs below a field, as {{"size": {{"{name}": ...}}}}' if name in list(FilterOperator) else ""


def _abbreviate(value: Any) -> str:
    text = repr(value)
    return text if len(text) <= 64 else f"{text[:61]}..."
