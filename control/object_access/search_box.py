"""Parses the input of the console's search box into a search query.

late invoice -draft "past due" pay*      words of the text, in the syntax of `dataplane/search/model/query_tree.py`
team:blue pages>10 -team:red             tags, metadata and built-in object fields
"due date":friday tag:blue               a tag with a space in its name, and any tag's name or value
size>1mb modified:2026-01 *.pdf          sizes with units, whole days, months and years, key suffixes
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from dataplane.errors import InvalidArgument
from dataplane.runtime.sizes import parse_size
from dataplane.search.model.object_fields import ANY_TAG, BUILTIN_FIELDS
from dataplane.search.model.query_tree import QUOTES

_TOKEN: Final = re.compile(r'-?"[^"]*(?:"(?![:=<>]\S)|$)|(?:[^\s"]|"[^"]*(?:"|$))+')
_CONDITION: Final = re.compile(
    r"(?P<minus>-?)(?P<name>(?:tag:)?(?:[^\W\d][\w.-]*|\"[^\"]+\"))"
    r"(?P<operator>!=|>=|<=|:|=|>|<)(?!//)(?P<value>.+)",
    re.DOTALL,
)
_OPERATORS: Final[Mapping[str, str]] = {
    ":": "$eq", "=": "$eq", "!=": "$ne", ">": "$gt", ">=": "$gte", "<": "$lt", "<=": "$lte",
}  # fmt: skip
_OPPOSITES: Final[Mapping[str, str]] = {
    "$eq": "$ne", "$ne": "$eq", "$gt": "$lte", "$gte": "$lt", "$lt": "$gte", "$lte": "$gt",
}  # fmt: skip
_DAY: Final = re.compile("[0-9]{4}-[0-9]{2}-[0-9]{2}")
_NUMBER: Final = re.compile(r"-?[0-9]{1,15}(\.[0-9]{1,15})?")


@dataclass(frozen=True, slots=True)
class SearchBoxQuery:
    text: str = ""
    suffix: str = ""
    conditions: list[dict[str, Any]] = field(default_factory=list)

    def document(self) -> dict[str, Any]:
        """Return the query as the JSON body of `POST /BUCKET?search`."""
        conditions = [*self.conditions, *([{"key": {"$like": f"*{self.suffix}"}}] if self.suffix else [])]
        return {"text": self.text, "filter": {"$and": conditions} if conditions else None}


def parse_search_box(text: str) -> SearchBoxQuery:
    """Parse the text of the search box. Raises `InvalidArgument` for an invalid size or more than one suffix."""
    words: list[str] = []
    suffixes: list[str] = []
    conditions: list[dict[str, Any]] = []
    for token in split_tokens(text):
        if found := _CONDITION.fullmatch(token):
            conditions.append(_condition(found))
        elif token.startswith("*.") and len(token) > len("*."):
            suffixes.append(token[1:])
        else:
            words.append(token)
    if len(suffixes) > 1:
        raise InvalidArgument("search", " *".join(["", *suffixes]).strip(), "a name has one ending; search for one")
    return SearchBoxQuery(" ".join(words), "".join(suffixes), conditions)


def tag_readings(text: str) -> list[str]:
    """Return the input rewritten as searches for a tag, the most likely first.

    Words can be a tag as the console prints it, as in `due date: next week`, or only its name or value.
    """
    tokens = list(split_tokens(text))
    filters = [each for each in tokens if _CONDITION.fullmatch(each) or each.startswith("*.")]
    words = " ".join(each for each in tokens if each not in filters).replace('"', "")
    if not words:
        return []
    name, colon, value = (part.strip() for part in words.partition(":"))
    if colon and name:
        return [" ".join([f'"{name}":"{value or "*"}"', *filters]), re.sub(r":\s+", ":", text)]
    readings = [" ".join([f'tag:"{words}"', *filters])]
    name, colon, value = (part.strip() for part in text.replace('"', "").partition(":"))
    return [*readings, f'"{name}":"{value}"'] if name and value else readings


def split_tokens(text: str) -> Iterator[str]:
    """Split the input into words, quoted phrases and conditions."""
    yield from (found[0] for found in _TOKEN.finditer(text.translate(QUOTES)))


def _condition(found: re.Match[str]) -> dict[str, Any]:
    name, value = found["name"].replace('"', ""), found["value"].strip('"')
    operator = _OPERATORS[found["operator"]]
    if found["minus"]:
        operator = _OPPOSITES[operator]
    match name:
        case "size":
            return {name: {operator: _parse_size(value)}}
        case "modified":
            return {name: {operator: value}}
    if operator in ("$eq", "$ne") and name not in BUILTIN_FIELDS and not _DAY.fullmatch(value):
        return {ANY_TAG if name == "tag" else name: {"$like" if operator == "$eq" else "$notLike": value}}
    if value.endswith("*") and operator == "$eq":
        return {name: {"$startsWith": value[:-1]}}
    if operator in ("$eq", "$ne") or not _NUMBER.fullmatch(value):
        return {name: {operator: value}}
    return {name: {operator: float(value)}}


def _parse_size(value: str) -> int:
    try:
        return parse_size(value)
    except ValueError as error:
        raise InvalidArgument("size", value[:64], f"it {error}") from None
