"""One ranking out of two."""

from __future__ import annotations

import random

from dataplane.search.fusion import fuse_rankings


def test_what_both_rankings_have_comes_first() -> None:
    assert fuse_rankings(["a", "b", "c"], ["c", "d"]) == ["c", "a", "b", "d"]
    assert fuse_rankings(["b", "a"], ["a", "b"]) == ["a", "b"]
    assert fuse_rankings(["b"], []) == ["b"]
    assert fuse_rankings() == []


def test_random_rankings() -> None:
    """All keys once. Who is ahead of another in every ranking is ahead of it in the end."""
    chance = random.Random(5)
    for _ in range(200):
        keys = [str(number) for number in range(chance.randint(1, 30))]
        first, second = (chance.sample(keys, len(keys)) for _ in range(2))
        found = fuse_rankings(first, second)
        assert sorted(found) == sorted(keys)
        places = {key: (first.index(key), second.index(key), found.index(key)) for key in keys}
        for one in places.values():
            for other in places.values():
                if one[0] < other[0] and one[1] < other[1]:
                    assert one[2] < other[2]
