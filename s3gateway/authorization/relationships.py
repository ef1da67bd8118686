"""What relationships of the bucket's tenant allow a caller, as rights that a grant would name.

Asked only where the answer would be AccessDenied, and only in buckets that have them switched on. Must not know: what
denies, which comes first in any case; `dataplane.access` decides.
"""

from __future__ import annotations

import logging
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final, TypeAlias

from dataplane.access import actions
from dataplane.authz.bucket_schema import (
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
from dataplane.authz.port import HeldPermissions
from dataplane.authz.relationship import Thing
from dataplane.contracts import BucketRecord, DocumentKind, Principal
from dataplane.errors import OverLimit
from dataplane.metadata.listings.key_ranges import ALL_KEYS, KeyRange, Ranges, united
from dataplane.objects.partial_listing import Visible
from s3gateway.http.errors import S3Error

logger = logging.getLogger(__name__)

Right: TypeAlias = tuple[str, str]
"""An action and a key; for actions that list, a prefix. "": the bucket itself."""

PERMISSIONS: Final[Mapping[str, str]] = {
    actions.OBJECT_READ: "read",
    actions.OBJECT_WRITE: "write",
    actions.OBJECT_DELETE: "delete",
    actions.OBJECT_LIST: LIST,
    actions.BUCKET_LIST: LIST,
}
"""What each right is called in a schema. No permission stands for other rights."""
MAX_VISIBLE: Final = 1_000
"""Folders and objects that a listing can be made of."""
MAX_SHARED: Final = 5_000
"""Of all buckets together, for the list of buckets."""
_AT_ONCE: Final = 1_000
"""Objects of the schema that one statement asks about."""


def governs(bucket: BucketRecord | None, principal: Principal | None) -> bool:
    """Whether relationships can let the caller in: those of its own tenant, where the bucket switches them on."""
    return (
        bucket is not None
        and DocumentKind.RELATIONS in bucket.documents
        and principal is not None
        and principal.tenant_id == bucket.tenant_id
    )


def deciding(action: str, bucket: str, key: str) -> list[Thing]:
    """The objects of a schema of which any one may let the caller do it; none where no permission stands for it."""
    name = PERMISSIONS.get(action)
    if name is None:
        return []
    return things_above(bucket, key) if name == LIST or not key else things_of(bucket, key)


class Related:
    """What relationships allow the caller of one request, as far as they were asked."""

    __slots__ = ("_allowed", "_buckets", "_permissions", "_principal")

    def __init__(self, permissions: HeldPermissions, principal: Principal) -> None:
        self._permissions = permissions
        self._principal = principal
        self._allowed: set[tuple[str, str]] = set()
        self._buckets: frozenset[str] | None = None

    def allow(self, action: str, resource: str) -> bool:
        """`resource`: as grants name it."""
        return (action, resource) in self._allowed

    async def learn(self, bucket: BucketRecord, wanted: Collection[Right]) -> bool:
        """Whether they allow any of `wanted`."""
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
        """Allows to list those of the buckets in which the caller may see anything."""
        if self._buckets is None:
            self._buckets = await self._shared_buckets()
        self._allowed |= {(actions.BUCKET_LIST, each.name) for each in buckets if each.name in self._buckets}

    async def visible(self, bucket: BucketRecord, prefix: str) -> Visible | None:
        """What a listing with `prefix` may show to who may not see all of it; None where that is nothing."""
        try:
            folders, keys = await self._named(bucket, prefix, LIST)
        except OverLimit:
            raise S3Error(
                "AccessDenied",
                f"You may see more than {MAX_VISIBLE} folders and objects here, but not all: name one as the prefix.",
            ) from None
        return Visible.of(folders, keys) if folders or keys else None

    async def readable(self, bucket: BucketRecord, prefix: str) -> Ranges | None:
        """Of the keys that begin with `prefix` those that the caller may read; None where these are too many places."""
        name = PERMISSIONS[actions.OBJECT_READ]
        if any((await self._held(things_above(bucket.name, prefix), (name,))).values()):
            return ALL_KEYS
        try:
            folders, keys = await self._named(bucket, prefix, name)
        except OverLimit:
            return None
        asked = (folder for folder in folders if folder.count("/") <= MAX_FOLDERS)  # about each of their keys
        return united([*map(KeyRange.below, asked), *map(KeyRange.of_key, keys)])

    async def _named(self, bucket: BucketRecord, prefix: str, name: str) -> tuple[set[str], set[str]]:
        """Folders and keys below the prefix on which the caller has the permission. Raises `OverLimit`."""
        start = f"{object_id(bucket.name)}/"
        things = await self._things((FOLDER, OBJECT), start + object_id(prefix), MAX_VISIBLE, name)
        return folders_and_keys(things, start)

    async def listed(self, bucket: BucketRecord, keys: Collection[str]) -> frozenset[str]:
        """Of the keys those that the caller may list now, each by itself: what `visible` shows, key by key."""
        deciding = {key: things_of(bucket.name, key) for key in keys}
        held = await self._held([thing for things in deciding.values() for thing in things], (LIST,))
        return frozenset(key for key, things in deciding.items() if any(held.get(thing) for thing in things))

    async def _held(self, asked: Iterable[Thing], names: Collection[str]) -> dict[Thing, frozenset[str]]:
        """The permissions that the caller has on each."""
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
        """Those on which the caller has the permission."""
        return await self._permissions.things_with(
            self._principal.tenant_id,
            subject_of(self._principal),
            permission,
            types=types,
            id_prefix=id_prefix,
            limit=limit,
        )
