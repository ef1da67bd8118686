"""Defines how a bucket's folders and objects inherit permissions, and how an exclusion stops that.

A folder or object has a permission if its own relationships give it, or if it inherits it and none of the permission's
exclusions names the subject there. The exclusions are evaluated as a derived permission, such as `-read` for `read`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from typing import Final

from dataplane.relations.bucket_schema import FOLDER, OBJECT, PERMISSIONS, folders_and_keys, object_id
from dataplane.relations.port import PermissionSource
from dataplane.relations.relationship import Subject
from dataplane.relations.schema import (
    Exclusion,
    Expression,
    Intersection,
    RelationRef,
    Schema,
    TypeDefinition,
    Union,
)

_CHANGING: Final = frozenset(("write", "delete"))


def exclusion_of(name: str) -> str:
    """Return the name of the derived permission of those who are excluded from `name`. No schema can define it."""
    return f"-{name}"


EXCLUSIONS: Final = frozenset(map(exclusion_of, PERMISSIONS))


def with_exclusions(schema: Schema) -> Schema:
    """Return the schema with a derived permission for each S3 permission of a folder or object that has exclusions."""
    changed = {}
    for definition in filter(None, map(schema.definitions.get, (FOLDER, OBJECT))):
        derived = {
            exclusion_of(name): Union(parts) for name in PERMISSIONS if (parts := tuple(_excluded(definition, name)))
        }
        if derived:
            changed[definition.name] = replace(definition, permissions={**definition.permissions, **derived})
    return Schema({**schema.definitions, **changed}, schema.caveats) if changed else schema


def _excluded(definition: TypeDefinition, name: str) -> Iterator[Expression]:
    """Yield the right side of each exclusion in a permission and in the permissions that it is made of.

    In `read = reader + write`, an exclusion from `write` takes away only one way to read, so it is left out.
    """
    seen: set[str] = set()
    pending: list[Expression] = [RelationRef(name)]
    while pending:
        match pending.pop():
            case RelationRef(other) if other in definition.permissions and other not in seen:
                seen.add(other)
                pending.append(definition.permissions[other])
            case Union(parts) if name not in _CHANGING:
                pending += (part for part in parts if not (isinstance(part, RelationRef) and part.name in _CHANGING))
            case Union(parts) | Intersection(parts):
                pending += parts
            case Exclusion(base, without):
                pending.append(base)
                yield without


def is_inherited(name: str, levels: Iterable[Collection[str]]) -> bool:
    """Return whether the last level has the permission. `levels` has what is held on each, from the bucket down."""
    holds = False
    for held in levels:
        holds = name in held or (holds and exclusion_of(name) not in held)
    return holds


async def find_paths(
    permissions: PermissionSource, tenant_id: int, subject: Subject, name: str, *, base: str, prefix: str, limit: int
) -> tuple[set[str], set[str]]:
    """Return the folders and keys that begin with `prefix` and on which the subject has `name`, without inheritance.

    They are relative to `base`, which is a bucket or folder with its slash. Raises `OverLimit`.
    """
    start = object_id(base)
    refs = await permissions.permitted_objects(
        tenant_id, subject, name, types=(FOLDER, OBJECT), id_prefix=start + object_id(prefix), limit=limit
    )
    return folders_and_keys(refs, start)
