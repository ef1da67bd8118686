"""Whoever has random relationships sees in listings and watches what it may list key by key, and nothing else."""

from __future__ import annotations

import asyncio
import random
from itertools import product
from typing import Any

import pytest

from dataplane.access.actions import OBJECT_LIST
from dataplane.contracts.pages import ObjectPage
from dataplane.contracts.principals import Principal
from dataplane.objects.partial_listing import VisibleKeys, list_visible
from dataplane.relations.bucket_schema import (
    BUCKET,
    DEFAULT_SCHEMA,
    FOLDER,
    LIST,
    OBJECT,
    object_id,
    refs_for_key,
    subject_of,
)
from s3gateway.authorization.relationships import RelationshipRights
from tests.property.test_partial_listing import BUCKET as PHOTOS
from tests.property.test_partial_listing import Keys
from tests.support.doubles.memory_permissions import MemoryPermissions

KEYS = ["/".join(parts) for depth in (1, 2, 3) for parts in product(("a", "b.c"), repeat=depth)]
ANN = Principal(1, "acme", 1, "ann", "AKID", ())
GROUPS = [f"group:g{number}" for number in range(3)]

SHARED = [
    *(f"{FOLDER}:{object_id(f'photos/{key}')}" for key in KEYS[:6]),
    *(f"{OBJECT}:{object_id(f'photos/{key}')}" for key in KEYS),
    f"{FOLDER}:photos-old/a",
    f"{BUCKET}:other",
]
SUBJECTS = ["user:ann", "user:*", "user:bob", *(f"{group}#member" for group in GROUPS)]
WITH_BANS = DEFAULT_SCHEMA.replace(
    "permission list = reader + writer",
    "relation banned: user | user:* | group#member permission list = reader - banned",
)


@pytest.mark.parametrize("seed", range(20))
def test_others_keys_leave_no_trace(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """Pages are as full, and say as often that there is more, as in a bucket without them."""
    monkeypatch.setattr("dataplane.objects.partial_listing._MIN_PAGE", 1)
    chance = random.Random(seed)

    async def compare() -> None:
        for _ in range(50):
            shares = [f"{chance.choice(SHARED)}#reader@{chance.choice(SUBJECTS)}" for _ in range(chance.randint(0, 5))]
            groups = [f"{group}#member@{chance.choice(['user:ann', 'user:bob', *SUBJECTS[3:]])}" for group in GROUPS]
            keys = {key for key in KEYS if chance.random() < 0.8}
            await _compare(MemoryPermissions(*shares, *groups), keys, chance)
            bans = [f"{chance.choice(SHARED)}#banned@{chance.choice(SUBJECTS)}" for _ in range(chance.randint(1, 6))]
            shares += chance.choice(([], ["bucket:photos#reader@user:ann"]))
            await _compare(MemoryPermissions(*shares, *bans, *groups, schema=WITH_BANS), keys, chance)

    asyncio.run(compare())


async def _compare(permissions: MemoryPermissions, keys: set[str], chance: random.Random) -> None:
    async def may_list(key: str) -> bool:
        levels = await permissions.held(1, subject_of(ANN), refs_for_key(PHOTOS.name, key), (LIST, "banned"))
        return LIST in next(filter(None, reversed(levels)), ())

    related = RelationshipRights(permissions, ANN)
    allowed = {key for key in keys if await may_list(key)}
    assert await related.listed(PHOTOS, keys) == allowed, "what a watch shows"
    prefix, limit = chance.choice(("", "a", "a/", "b.c/a")), chance.choice((1, 3, 1000))
    wanted: Any = {"prefix": prefix, "delimiter": chance.choice(("", "/")), "limit": limit}
    whole = await related.learn(PHOTOS, [(OBJECT_LIST, prefix)]) if prefix else False
    visible = VisibleKeys.of([prefix], []) if whole else await related.visible(PHOTOS, prefix)
    after: str | None = ""
    while after is not None:
        expected = await Keys(allowed).list_objects(PHOTOS, after=after, **wanted)
        page = ObjectPage((), (), None)
        if visible is not None:
            page = await list_visible(Keys(keys), PHOTOS, visible, after=after, **wanted)
        assert page == expected
        after = page.next_after
