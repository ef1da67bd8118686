"""Translates the relationships of a bucket's tenant into equivalent grants for a caller.

Relationships are queried only if the request would otherwise get AccessDenied, and only for buckets that enable them.
Explicit denials always take precedence. `dataplane.access` makes the final decision.
"""

from __future__ import annotations

import logging
from collections.abc import Collection, Iterable, Mapping
from typing import Final

from dataplane.access import actions
from dataplane.contracts.buckets import BucketRecord, DocumentKind
from dataplane.contracts.principals import Principal
from dataplane.errors import OverLimit
from dataplane.metadata.listings.key_ranges import KeyRanges
from dataplane.objects.partial_listing import VisibleKeys, hidden_ranges
from dataplane.relations.bucket_schema import (
    BUCKET,
    FOLDER,
    LIST,
    MAX_FOLDERS,
    OBJECT,
    ancestor_refs,
    decode_object_id,
    refs_for_key,
    subject_of,
)
from dataplane.relations.inheritance import exclusion_of, find_paths, is_inherited
from dataplane.relations.port import PermissionSource
from dataplane.relations.relationship import ObjectRef
from s3gateway.http.errors import S3Error

logger = logging.getLogger("s3gateway.authorization.relationships")

type Right = tuple[str, str]
"""An action and a key, or a prefix for list actions. An empty key means the bucket itself."""

PERMISSIONS: Final[Mapping[str, str]] = {
    actions.OBJECT_READ: "read",
    actions.OBJECT_WRITE: "write",
    actions.OBJECT_DELETE: "delete",
    actions.OBJECT_LIST: LIST,
    actions.BUCKET_LIST: LIST,
}
"""The schema permission for each grant action. Relationships cannot allow any other action."""
MAX_VISIBLE: Final = 1_000
"""The maximum number of shared folders and objects from which a filtered listing can be built."""
MAX_SHARED: Final = 5_000
"""The maximum number of shared resources, across all buckets, that are considered when listing buckets."""
_BATCH_SIZE: Final = 1_000
"""The number of schema objects checked in one SQL statement."""


def relationships_apply(bucket: BucketRecord | None, principal: Principal | None) -> bool:
    """Return whether relationships apply, which requires a bucket of the caller's tenant that enables them."""
    return (
        bucket is not None
        and DocumentKind.RELATIONS in bucket.documents
        and principal is not None
        and principal.tenant_id == bucket.tenant_id
    )


def granting_objects(action: str, bucket: str, key: str) -> list[ObjectRef]:
    """Return the resources that decide the action, from the bucket down to the object.

    The result is empty if the action does not map to a permission of the relationship schema.
    """
    name = PERMISSIONS.get(action)
    if name is None:
        return []
    return ancestor_refs(bucket, key) if name == LIST or not key else refs_for_key(bucket, key)


class RelationshipRights:
    """Queries and caches the rights that relationships give the caller of one request."""

    __slots__ = ("_allowed", "_buckets", "_permissions", "_principal")

    def __init__(self, permissions: PermissionSource, principal: Principal) -> None:
        self._permissions = permissions
        self._principal = principal
        self._allowed: set[tuple[str, str]] = set()
        self._buckets: frozenset[str] | None = None

    def is_allowed(self, action: str, resource: str) -> bool:
        """Return whether an earlier query found this right. `resource` has the form used in grants."""
        return (action, resource) in self._allowed

    async def learn(self, bucket: BucketRecord, wanted: Collection[Right], *, named_key: str | None = None) -> bool:
        """Query and cache the rights in `wanted`, and return whether any of them is allowed.

        The right to list a prefix covers everything below it, so an exclusion there withholds it. The right to list
        `named_key` is queried too, only to tell whether the caller may learn that this key does not exist.
        """
        rights = [*wanted, *([] if named_key is None else [(actions.OBJECT_LIST, named_key)])]
        decisive = {
            (action, key): granting_objects(action, bucket.name, key) for action, key in rights if action in PERMISSIONS
        }
        names = frozenset(PERMISSIONS[action] for action, _ in decisive)
        held = await self._held_permissions([ref for refs in decisive.values() for ref in refs], names)
        found = [
            (action, key)
            for (action, key), refs in decisive.items()
            if is_inherited(PERMISSIONS[action], (held[ref] for ref in refs))
            and not (PERMISSIONS[action] == LIST and (action, key) in wanted and await self._hides_keys(bucket, key))
        ]
        self._allowed |= {(action, f"{bucket.name}/{key}" if key else bucket.name) for action, key in found}
        return bool(found)

    async def _hides_keys(self, bucket: BucketRecord, prefix: str) -> bool:
        try:
            return any(await self._permitted_paths(bucket, prefix, exclusion_of(LIST)))
        except OverLimit:
            return True

    async def load_buckets(self, buckets: Iterable[BucketRecord]) -> None:
        """Record the right to list each of the buckets in which the caller may see anything."""
        if self._buckets is None:
            self._buckets = await self._shared_buckets()
        self._allowed |= {(actions.BUCKET_LIST, each.name) for each in buckets if each.name in self._buckets}

    async def visible(self, bucket: BucketRecord, prefix: str) -> VisibleKeys | None:
        """Return the folders and keys under `prefix` that a filtered listing may show, or None if there are none."""
        try:
            visible = await self._permitted_keys(bucket, prefix, LIST)
        except OverLimit:
            raise S3Error(
                "AccessDenied",
                f"You may see more than {MAX_VISIBLE} folders and objects here, but not all: name one as the prefix.",
            ) from None
        return visible if visible.places else None

    async def readable(self, bucket: BucketRecord, prefix: str) -> KeyRanges | None:
        """Return the key ranges under `prefix` that the caller may read, or None if there are too many."""
        try:
            return (await self._permitted_keys(bucket, prefix, PERMISSIONS[actions.OBJECT_READ])).ranges
        except OverLimit:
            return None

    async def _permitted_keys(self, bucket: BucketRecord, prefix: str, name: str) -> VisibleKeys:
        """Return the keys under `prefix` on which the caller has the permission `name`. Raises `OverLimit`."""
        above = ancestor_refs(bucket.name, prefix)
        held = await self._held_permissions(above, (name,))
        inherits = is_inherited(name, (held[ref] for ref in above))
        excluded = await self._permitted_paths(bucket, prefix, exclusion_of(name))
        if inherits and not any(excluded):
            return VisibleKeys.of([prefix], [])
        folders, keys = await self._permitted_paths(bucket, prefix, name)
        hidden = hidden_ranges(excluded, (folders, keys))
        return VisibleKeys.of([prefix] if inherits else folders, keys, hidden)

    async def _permitted_paths(self, bucket: BucketRecord, prefix: str, name: str) -> tuple[set[str], set[str]]:
        """Return the folders and keys under `prefix` on which the caller has permission `name`. Raises `OverLimit`."""
        principal = self._principal
        folders, keys = await find_paths(
            self._permissions,
            principal.tenant_id,
            subject_of(principal),
            name,
            base=f"{bucket.name}/",
            prefix=prefix,
            limit=MAX_VISIBLE,
        )
        # Checks of single keys ignore deeper folders.
        return {folder for folder in folders if folder.count("/") <= MAX_FOLDERS}, keys

    async def listed(self, bucket: BucketRecord, keys: Collection[str]) -> frozenset[str]:
        """Return those of the keys that the caller may currently list. This is the per-key equivalent of `visible`."""
        deciding = {key: refs_for_key(bucket.name, key) for key in keys}
        held = await self._held_permissions([ref for refs in deciding.values() for ref in refs], (LIST,))
        return frozenset(key for key, refs in deciding.items() if is_inherited(LIST, (held[ref] for ref in refs)))

    async def _held_permissions(
        self, candidates: Iterable[ObjectRef], names: Collection[str]
    ) -> dict[ObjectRef, frozenset[str]]:
        """Return which of the named permissions, and which exclusions from them, the caller has on each object."""
        refs, exclusions = list(dict.fromkeys(candidates)), frozenset(map(exclusion_of, names))
        held: dict[ObjectRef, frozenset[str]] = {}
        subject, tenant_id = subject_of(self._principal), self._principal.tenant_id
        for start in range(0, len(refs), _BATCH_SIZE):
            batch = refs[start : start + _BATCH_SIZE]
            try:
                results = await self._permissions.held(tenant_id, subject, batch, [*names, *exclusions])
            except OverLimit as error:
                logger.warning("Relationships cannot say what %s may do: %s", self._principal.actor, error)
                results = [exclusions] * len(batch)
            held.update(zip(batch, results, strict=True))
        return held

    async def _shared_buckets(self) -> frozenset[str]:
        try:
            refs = await self._permissions.permitted_objects(
                self._principal.tenant_id,
                subject_of(self._principal),
                LIST,
                types=(BUCKET, FOLDER, OBJECT),
                id_prefix="",
                limit=MAX_SHARED,
            )
        except OverLimit as error:
            logger.warning("Relationships cannot say which buckets %s may see: %s", self._principal.actor, error)
            return frozenset()
        return frozenset(name for ref in refs if (name := decode_object_id(ref.id.partition("/")[0])))
