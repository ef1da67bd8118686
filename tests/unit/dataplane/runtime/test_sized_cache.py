"""Tests that the cache's accounting agrees with the memory that its entries really take."""

from __future__ import annotations

import gc
import json
import tracemalloc

import pytest

from dataplane.access.policy.document import Policy
from dataplane.access.policy.identity import merge_policies, parse_identity_policy
from dataplane.runtime.sized_cache import SizedCache

CAPACITY_BYTES = 500_000


def policy(resources: list[str]) -> Policy:
    condition = {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}
    statement = {"Effect": "Allow", "Action": "s3:*", "Resource": resources, "Condition": condition}
    return parse_identity_policy(json.dumps({"Version": "2012-10-17", "Statement": statement}))


@pytest.mark.parametrize(("resources", "count"), [(["arn:aws:s3:::photos/*"], 400), (["*"] * 200, 30)])
def test_a_full_cache_takes_about_its_capacity(resources: list[str], count: int) -> None:
    cache: SizedCache[Policy] = SizedCache(CAPACITY_BYTES)
    tracemalloc.start()
    try:
        for number in range(count):
            cache.put(number, policy(resources), (f"tenant {number // 10}",))
        gc.collect()
        used_bytes, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert cache.get(0) is None
    assert 0.6 < used_bytes / CAPACITY_BYTES < 1.2


def test_a_policy_that_many_values_share_counts_once_until_the_last_is_removed() -> None:
    cache: SizedCache[Policy] = SizedCache(CAPACITY_BYTES)
    shared = policy(["*"] * 1000)
    for number in range(100):
        cache.put(number, merge_policies([shared]), ("others" if number else "first",))
    cache.remove_group("others")
    assert [number for number in range(100) if cache.get(number)] == [0]
    assert cache.size_bytes > 100_000
    cache.remove(0)
    assert cache.size_bytes == 0
