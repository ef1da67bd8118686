"""With one store per node, blobs are re-encoded up the profile ladder, and never down."""

from __future__ import annotations

from uuid import UUID

import pytest

from dataplane.contracts.storage import BlobRecord, StoreCondition, StoreRecord
from dataplane.erasure.profile import parse_profile
from dataplane.placement.balance import RebalancePlanner
from dataplane.placement.policy import StripePolicy


def best(present: str, stores: int, *, wanted: str = "", floor: str = "", cells: int = 1) -> str:
    """The profile that the blob gets; "" where it stays."""
    records = [StoreRecord(number, f"s{number}", f"n{number}", cell=f"c{number % cells}") for number in range(stores)]
    policy = StripePolicy(tuple(records), floor=parse_profile(floor) if floor else None)
    blob = BlobRecord(
        UUID(int=1), 1, parse_profile(present), 1, (), None, wanted_profile=parse_profile(wanted) if wanted else None
    )
    better = RebalancePlanner(policy, {each.number: StoreCondition(each) for each in records}).better_stripes(blob)
    return str(better[0].profile) if better else ""


@pytest.mark.parametrize(
    ("present", "stores", "expected"),
    [
        ("1+0", 1, ""),
        ("1+0", 2, "1+1"),
        ("1+1", 3, "2+1"),
        ("2+1", 6, "4+2"),
        ("2+2", 6, "4+2"),
        ("4+2", 6, ""),
        ("4+2", 4, ""),
        ("4+2", 1, ""),
        ("8+4", 6, ""),
        ("3+3", 6, ""),
        ("3+1", 6, "4+2"),
    ],
)
def test_more_stores_upgrade_the_profile_and_fewer_never_downgrade_it(present: str, stores: int, expected: str) -> None:
    assert best(present, stores) == expected


def test_a_bucket_profile_is_chosen_if_it_fits_and_keeps_redundancy() -> None:
    assert best("4+2", 6, wanted="2+2") == "2+2"
    assert best("4+2", 6, wanted="3+3") == "3+3"
    assert best("4+2", 6, wanted="2+1") == "", "it would survive less than before"
    assert best("2+2", 5, wanted="3+3") == "", "there are too few stores"
    assert best("1+0", 5, wanted="3+3") == "2+2"


def test_re_encoding_respects_the_minimum_profile_and_cells() -> None:
    assert best("2+1", 3, floor="2+2") == ""
    assert best("4+2", 6, cells=2) == "2+2", "4+2 does not survive the loss of one of two cells"
