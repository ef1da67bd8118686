"""Patterns with `?` match like shell patterns, in a time that does not depend on near matches."""

from __future__ import annotations

import random
import time
from fnmatch import fnmatchcase

from dataplane.access.policy.patterns import PolicyPattern


def test_patterns_agree_with_fnmatch() -> None:
    chance = random.Random(1)
    for _ in range(5_000):
        pattern = "*" + "".join(chance.choices("aaä??*", k=chance.randrange(7))) + chance.choice(["*", ""])
        text = "".join(chance.choices("aä\n", k=chance.randrange(12)))
        compiled = PolicyPattern(pattern, wildcards=True, variables=False)
        assert compiled.could_match(text) == fnmatchcase(text, pattern), (pattern, text)


def test_near_matches_are_cheap() -> None:
    patterns = [PolicyPattern(f"*a?x{number}*", wildcards=True, variables=False) for number in range(256)]
    began = time.thread_time()
    assert not any(pattern.could_match(f"{key:a>1024}") for key in range(32) for pattern in patterns)
    assert time.thread_time() - began < 1, "trying each position takes five seconds"
