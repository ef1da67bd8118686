"""Translates the relationships of a bucket's tenant into equivalent grants for a caller.

Relationships are queried only if the request would otherwise get AccessDenied, and only for buckets that enable them.
Explicit denials always take precedence. `dataplane.access` makes the final decision.
"""

from __future__ import annotations

import logging
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final, TypeAlias

from dataplane.access import actions
from dataplane.contracts.values import BucketRecord, DocumentKind, Principal
from dataplane.errors import OverLimit
from dataplane.metadata.listings.key_ranges import ALL_KEYS, KeyRange, Ranges, united
from dataplane.objects.partial_listing import Visible
from dataplane.relations.bucket_schema import (
    BUCKET,
    FOLDER,
    LIST,
    MAX_FOLDERS,
    OBJECT,
    folders_and_keys,
    name_of,
    object_id,
    subject_of,
    things_above,
    things_of,
)
from dataplane.relations.port import HeldPermissions
from dataplane.relations.relationship import Thing
from s3gateway.http.errors import S3Error

logger = logging.getLogger(__name__)

Right: TypeAlias = tuple[str, str]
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
_AT_ONCE: Final = 1_000
"""The number of schema objects checked in one SQL statement."""


def governs(bucket: BucketRecord | None, principal: Principal | None) -> bool:
    """Return whether relationships apply, which requires a bucket of the caller's tenant that enables them."""
    return (
        bucket is not None
        and DocumentKind.RELATIONS in bucket.documents
        and principal is not None
        and principal.tenant_id == bucket.tenant_id
    )


def deciding(action: str, bucket: str, key: str) -> list[Thing]:
    """Return the schema objects of which any one can allow the action, or none if it has no schema permission."""
    name = PERMISSIONS.get(action)
    if name is None:
        return []
    return things_above(bucket, key) if name == LIST or not key else things_of(bucket, key)


class Related:
    """Queries and caches the rights that relationships give the caller of one request."""

    __slots__ = ("_allowed", "_buckets", "_permissions", "_principal")

    def __init__(self, permissions: HeldPermissions, principal: Principal) -> None:
        self._permissions = permissions
        self._principal = principal
        self._allowed: set[tuple[str, str]] = set()
        self._buckets: frozenset[str] | None = None

    def allow(self, action: str, resource: str) -> bool:
        """Return whether an earlier query found this right. `resource` has the form used in grants."""
        return (action, resource) in self._allowed

    async def learn(self, bucket: BucketRecord, wanted: Collection[Right]) -> bool:
        """Query and cache the rights in `wanted`, and return whether any of them is allowed."""
        decisive = {
            (action, key): deciding(action, bucket.name, key) for action, key in wanted if action in PERMISSIONS
        }
        names = frozenset(PERMISSIONS[action] for action, _ in decisive)
        held = await self._held([thing for things in decisive.values() for thing in things], names)
        found = [
            (action, key)
            for (action, key), things in decisive.items()
            if any(PERMISSIONS[action] in held.get(thing, ()) for thing in things)
        ]
        self._allowed |= {(action, f"{bucket.name}/{key}" if key else bucket.name) for action, key in found}
        return bool(found)

    async def learn_buckets(self, buckets: Iterable[BucketRecord]) -> None:
        """Record the right to list each of the buckets in which the caller may see anything."""
        if self._buckets is None:
            self._buckets = await self._shared_buckets()
        self._allowed |= {(actions.BUCKET_LIST, each.name) for each in buckets if each.name in self._buckets}

    async def visible(self, bucket: BucketRecord, prefix: str) -> Visible | None:
        """Return the folders and keys under `prefix` that a filtered listing may show, or None if there are none."""
        try:
            folders, keys = await self._named(bucket, prefix, LIST)
        except OverLimit:
            raise S3Error(
                "AccessDenied",
                f"You may see more than {MAX_VISIBLE} folders and objects here, but not all: name one as the prefix.",
            ) from None
        return Visible.of(folders, keys) if folders or keys else None

    async def readable(self, bucket: BucketRecord, prefix: str) -> Ranges | None:
        """Return the key ranges under `prefix` that the caller may read, or None if there are too many."""
        name = PERMISSIONS[actions.OBJECT_READ]
        if any((await self._held(things_above(bucket.name, prefix), (name,))).values()):
            return ALL_KEYS
        try:
            folders, keys = await self._named(bucket, prefix, name)
        except OverLimit:
            return None
        asked = (folder for folder in folders if folder.count("/") <= MAX_FOLDERS)  # Key checks ignore deeper folders.
        return united([*map(KeyRange.below, asked), *map(KeyRange.of_key, keys)])

    async def _named(self, bucket: BucketRecord, prefix: str, name: str) -> tuple[set[str], set[str]]:
        """Return the folders and keys under `prefix` on which the caller has permission `name`. Raises `OverLimit`."""
        start = f"{object_id(bucket.name)}/"
        things = await self._things((FOLDER, OBJECT), start + object_id(prefix), MAX_VISIBLE, name)
        return folders_and_keys(things, start)

    async def listed(self, bucket: BucketRecord, keys: Collection[str]) -> frozenset[str]:
        """Return those of the keys that the caller may currently list. This is the per-key equivalent of `visible`."""
        deciding = {key: things_of(bucket.name, key) for key in keys}
        held = await self._held([thing for things in deciding.values() for thing in things], (LIST,))
        return frozenset(key for key, things in deciding.items() if any(held.get(thing) for thing in things))

    async def _held(self, asked: Iterable[Thing], names: Collection[str]) -> dict[Thing, frozenset[str]]:
        """Return which of the named permissions the caller has on each schema object."""
        things = list(dict.fromkeys(asked))
        held: dict[Thing, frozenset[str]] = {}
        subject, tenant_id = subject_of(self._principal), self._principal.tenant_id
        for start in range(0, len(things), _AT_ONCE):
            some = things[start : start + _AT_ONCE]
            try:
                answers = await self._permissions.held(tenant_id, subject, some, names)
            except OverLimit as error:
                logger.warning("Relationships cannot say what %s may do: %s", self._principal.actor, error)
                continue
            held.update(zip(some, answers, strict=True))
        return held

    async def _shared_buckets(self) -> frozenset[str]:
        try:
            things = await self._things((BUCKET, FOLDER, OBJECT), "", MAX_SHARED)
        except OverLimit as error:
            logger.warning("Relationships cannot say which buckets %s may see: %s", self._principal.actor, error)
            return frozenset()
        return frozenset(name for thing in things if (name := name_of(thing.id.partition("/")[0])))

    async def _things(self, types: Sequence[str], id_prefix: str, limit: int, permission: str = LIST) -> list[Thing]:
        """Return the schema objects of the given types on which the caller has the permission."""
        return await self._permissions.things_with(
            self._principal.tenant_id,
            subject_of(self._principal),
            permission,
            types=types,
            id_prefix=id_prefix,
            limit=limit,
        )
