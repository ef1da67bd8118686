"""Compares the fields of a JSON object with the types that Iceberg's Java library requires of them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator, Mapping
from typing import Final

from dataplane.tables.documents import Document

INT: Final = range(-(1 << 31), 1 << 31)
LONG: Final = range(-(1 << 63), 1 << 63)
TEXTS: Final = "a map of strings"

Kind = type | range | str
Shape = Mapping[str, Kind]
"""The kind of each field. A name that ends in `?` may be absent, and one that ends in `??` may also be null."""

_NAMES: Final[Mapping[Kind, str]] = {
    INT: "a 32-bit integer",
    LONG: "a 64-bit integer",
    TEXTS: TEXTS,
    str: "a string",
    bool: "true or false",
    list: "a list",
    dict: "an object",
}


def shape_problems(document: Document, shape: Shape, subject: str) -> Iterator[str]:
    for marked, kind in shape.items():
        name = marked.rstrip("?")
        if name not in document:
            if name == marked:
                yield f"{subject} lacks the field {name}"
        elif not (_has_kind(document[name], kind) or (document[name] is None and marked.endswith("??"))):
            yield f"{name} of {subject} must be {_NAMES[kind]}, not {document[name]!r:.100}"


def repeated[Item: Hashable](items: Iterable[Item]) -> list[Item]:
    return [item for item, count in Counter(items).items() if count > 1]


def _has_kind(value: object, kind: Kind) -> bool:
    if isinstance(kind, range):
        return type(value) is int and value in kind
    if isinstance(kind, type):
        return isinstance(value, kind)
    return isinstance(value, dict) and all(isinstance(each, str) for each in value.values())
