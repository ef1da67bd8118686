"""Determines from relationship-based permissions which rows of a PersonalDB group each reader may see.

A projection is a file derived from the group's rows, and can be restricted to the rows that a named user, its reader,
may read.
"""

from __future__ import annotations

import json
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

from anvil.personaldb.format.entries import READER, sha256
from anvil.personaldb.format.row_names import MAX_ROWS
from dataplane.contracts.buckets import BucketRecord, DocumentKind
from dataplane.errors import OverLimit
from dataplane.relations.bucket_schema import ancestor_refs, object_id
from dataplane.relations.inheritance import exclusion_of, find_paths, is_inherited
from dataplane.relations.port import PermissionSource
from dataplane.relations.relationship import Subject

_READ: Final = "read"


@dataclass(frozen=True, slots=True)
class ReaderAccess:
    shared: dict[str, tuple[list[str], ...]]
    """The folders and rows shared with each reader, as the fields of `SharedRows`.

    A reader affected by a fault has none.
    """
    fault: str | None = None

    @property
    def fingerprint(self) -> str | None:
        """A hash of the readers' access and the error message `fault`, or None if there are no readers."""
        return sha256(json.dumps([self.shared, self.fault])) if self.shared else None


async def find_readers(
    permissions: PermissionSource, bucket: BucketRecord, group: str, definition: dict[str, Any]
) -> ReaderAccess:
    wheres = (spec.get("where", {}) for tables in definition.values() for spec in tables.values())
    shared: dict[str, tuple[list[str], ...]] = {}
    fault = None
    for name in sorted({str(where[READER]) for where in wheres if READER in where}):
        shared[name] = ([], [])
        if DocumentKind.RELATIONS not in bucket.documents:
            fault = (
                f"{READER} needs relationships: anvil admin buckets set-relations --bucket {bucket.name} --allow true"
            )
            continue
        try:
            shared[name] = await _shared(permissions, bucket, group, Subject("user", object_id(name)))
        except OverLimit:
            fault = f"{name!r} may read more than {MAX_ROWS:,} single rows and folders, and gets none: share folders"
    return ReaderAccess(shared, fault)


async def _shared(
    permissions: PermissionSource, bucket: BucketRecord, group: str, reader: Subject
) -> tuple[list[str], ...]:
    above, exclusion = ancestor_refs(bucket.name, f"{group}/"), exclusion_of(_READ)
    inherits = is_inherited(_READ, await permissions.held(bucket.tenant_id, reader, above, (_READ, exclusion)))
    find = partial(
        find_paths, permissions, bucket.tenant_id, reader, base=f"{bucket.name}/{group}/", prefix="", limit=MAX_ROWS
    )
    excluded = await find(exclusion)
    if inherits and not any(excluded):
        return [""], []
    folders, keys = await find(_READ)
    if inherits:
        folders.add("")
    return tuple(map(sorted, (folders, keys, *(excluded if any(excluded) else ()))))
