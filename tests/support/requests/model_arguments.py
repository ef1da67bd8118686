"""Generates the minimal arguments that botocore's model of an operation requires."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import Any, Final

from botocore.model import Shape

SIMPLE: Final[Mapping[str, Any]] = {
    "blob": b"x",
    "boolean": True,
    "integer": 1,
    "long": 1,
    "timestamp": datetime(2099, 1, 1, tzinfo=UTC),
}


def least(shape: Shape, text: Callable[[str, Shape], str], name: str = "") -> Any:
    """A value for `shape`. `text` says what strings are, by the name of their parameter and their shape; where it has
    nothing to say, they are as short as they may be."""
    match shape.type_name:
        case "structure":
            wanted = [next(iter(shape.members))] if shape.is_tagged_union else shape.required_members
            return {member: least(shape.members[member], text, member) for member in wanted}
        case "list":
            return [least(shape.member, text, name)]
        case "string":
            if shape.enum:
                return shape.enum[0]
            return text(name, shape) or "x" * max(1, shape.metadata.get("min", 1))
    return SIMPLE[shape.type_name]
