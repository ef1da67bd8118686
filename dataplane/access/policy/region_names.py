"""Finds the policies whose meaning would change if a region got another name.

In conditions, `aws:RequestedRegion` matches the former names too. ARNs and variables have only the present one.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from fnmatch import fnmatchcase
from typing import Final

_VARIABLE: Final = "${aws:requestedregion"
_REGIONAL_SERVICES: Final = ("kms", "s3tables", "s3vectors")
"""The services whose ARNs contain the name of a region."""
_REGION_FIELD: Final = 3


def tells_apart(policy: str, name: str, other_name: str) -> bool:
    """Return whether a valid policy may decide differently for a region under one name than under the other."""
    document = json.loads(policy)
    return has_variable(policy) or _mentions(document, name) != _mentions(document, other_name)


def has_variable(policy: str) -> bool:
    return any(_VARIABLE in text.lower() for texts in _values(json.loads(policy)) for text in texts)


def loses_region(policy: str, former_names: Iterable[str], name: str) -> bool:
    """Return whether a valid policy covers a former name of a region in a place where it lacks the present one."""
    document = json.loads(policy)
    return any(_mentions(document, former) - _mentions(document, name) for former in former_names)


def _mentions(document: object, region: str) -> set[tuple[object, ...]]:
    """Return the places that cover the region, each as the number of its list and the rest of its ARN."""
    found: set[tuple[object, ...]] = set()
    for number, texts in enumerate(_values(document)):
        for text in texts:
            fields = text.split(":", _REGION_FIELD + 1)
            if len(fields) > _REGION_FIELD and fnmatchcase(region, fields.pop(_REGION_FIELD)):
                found.update((number, each, *fields[3:]) for each in _REGIONAL_SERVICES if fnmatchcase(each, fields[2]))
    return found


def _values(value: object) -> Iterator[list[str]]:
    """Yield the strings of each key of a document."""
    items = value if isinstance(value, list) else [value]
    yield [item for item in items if isinstance(item, str)]
    for item in items:
        for inner in item.values() if isinstance(item, dict) else ():
            yield from _values(inner)
