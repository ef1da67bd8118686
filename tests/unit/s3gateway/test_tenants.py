"""Who is let into a worker that is nearly full, and what a tenant's own limits come to there."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from dataplane.contracts.tenant_limits import MAX_BURST_SECONDS, RateLimits
from dataplane.errors import Overloaded
from s3gateway.admission.tenant_share import TenantLimiter, TenantLimiters

PLACES = 1024


class House:
    """All ask for ever and nobody leaves by himself."""

    def __init__(self) -> None:
        self.tenants = TenantLimiters(workers=1)
        self.inside: dict[int, list[TenantLimiter]] = {}

    def let_in(self, tenant: int) -> bool:
        free = PLACES - sum(map(len, self.inside.values()))
        try:
            traffic = self.tenants.admit(tenant, f"t{tenant}", None, free)
        except Overloaded:
            return False
        self.inside.setdefault(tenant, []).append(traffic)
        return True

    def let_out(self, tenant: int) -> None:
        self.inside[tenant].pop().leave(None)

    def flood(self, tenants: Sequence[int]) -> list[int]:
        """Who has how many places once nobody more gets in."""
        while sum(self.let_in(tenant) for tenant in tenants):
            pass
        return [len(self.inside[tenant]) for tenant in tenants]


def test_a_busy_app_leaves_slots_to_the_other_apps_of_its_tenant() -> None:
    house = House()
    free = PLACES - house.flood([1])[0]
    assert house.tenants.admit(1, "t1", None, free, "quiet").apps["quiet"] == 1


def test_one_alone_has_nearly_all_and_leaves_room() -> None:
    assert House().flood([1]) == [PLACES * 7 // 8]


def test_two_that_want_all_get_less_than_half_each() -> None:
    first, second = House().flood([1, 2])
    assert first == second
    assert PLACES * 0.45 < first < PLACES / 2


def test_who_comes_late_gets_in_and_ends_with_as_much() -> None:
    house = House()
    house.flood([1])
    assert house.let_in(2)
    for _ in range(PLACES):  # requests end, and both ask for each place that is free
        house.let_out(1)
        house.flood([1, 2])
    first, second = house.flood([1, 2])
    assert abs(first - second) <= 8


def test_a_few_places_are_not_kept_back() -> None:
    tenants = TenantLimiters(workers=1)
    for free in (3, 2, 1):
        tenants.admit(1, "acme", None, free)


def admitted(tenants: TenantLimiters, rates: RateLimits, asked: int) -> int:
    """How many of so many at once."""
    count = 0
    for _ in range(asked):
        try:
            tenants.admit(1, "acme", rates, PLACES)
        except Overloaded:
            continue
        count += 1
    return count


@pytest.mark.parametrize(
    ("rates", "workers", "expected"),
    [
        (RateLimits(parallel_requests=10), 1, 10),
        (RateLimits(parallel_requests=10), 4, 3),
        (RateLimits(parallel_requests=1), 4, 1),
        (RateLimits(requests_per_second=1, request_burst=40), 1, 40),
        (RateLimits(requests_per_second=1, request_burst=40), 4, 10),
        (RateLimits(requests_per_second=1), 4, 1),
        (RateLimits(requests_per_second=3), 11, 1),  # 3 / 11 * (11 / 3) is less than 1 in floating point.
    ],
)
def test_each_worker_gives_its_part(rates: RateLimits, workers: int, expected: int) -> None:
    assert admitted(TenantLimiters(workers), rates, 50) == expected


def test_new_limits_count_at_once_and_requests_in_the_air_with_them() -> None:
    tenants = TenantLimiters(workers=1)
    assert admitted(tenants, RateLimits(parallel_requests=10), 50) == 10
    assert admitted(tenants, RateLimits(parallel_requests=12), 50) == 2


def test_nobody_gets_a_new_burst_by_being_silent_for_a_moment() -> None:
    tenants, rates = TenantLimiters(workers=1), RateLimits(requests_per_second=1, request_burst=20)
    traffic = tenants.admit(1, "acme", rates, PLACES)
    assert admitted(tenants, rates, 50) == 19
    traffic.in_flight = 0
    for _ in range(MAX_BURST_SECONDS):
        tenants.sweep()
    assert admitted(tenants, rates, 50) == 0
    for _ in range(MAX_BURST_SECONDS + 1):
        tenants.sweep()
    assert admitted(tenants, rates, 50) == 20
