"""How long a suspect has: shorter with each who agrees, longer where this node is ill itself."""

from __future__ import annotations

import pytest

from gossip.core.config import SwimConfig
from gossip.core.local_health import MAX_SCORE, LocalHealth, has_enough_nacks
from gossip.core.suspicion import Suspicion, suspicion_seconds


@pytest.mark.parametrize("members", [2, 3, 10, 100])
def test_a_suspect_dies_in_time_and_sooner_when_others_agree(members: int) -> None:
    times = [suspicion_seconds(SwimConfig(), members, confirmations, 1) for confirmations in range(3)]
    assert times == sorted(times, reverse=True)
    assert 2 <= times[-1] <= times[0] <= 7
    assert suspicion_seconds(SwimConfig(), members, 0, 5) == 2 * times[0]


def test_an_accuser_counts_once() -> None:
    suspicion = Suspicion(1, 0.0)
    assert [suspicion.confirm(accuser) for accuser in (b"a", b"a", b"b", b"c", b"d")] == [
        True,
        False,
        True,
        True,
        False,
    ]
    assert suspicion.confirmations == 2


def test_health_has_bounds() -> None:
    awareness = LocalHealth()
    awareness.better()
    assert awareness.patience == 1
    for _ in range(9):
        awareness.degrade()
    assert awareness.score == MAX_SCORE
    assert [has_enough_nacks(*counts) for counts in ((0, 0), (3, 1), (3, 2))] == [False, False, True]
