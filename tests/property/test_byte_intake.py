"""What is taken from an intake is what arrived, however the network cut it and whatever was wanted when."""

from __future__ import annotations

import random

from hypothesis import given, settings
from hypothesis import strategies as st

from dataplane.transport.peers.receive_buffer import READ_AHEAD_BYTES, PeerReceiveBuffer

SIZES = st.one_of(
    st.integers(0, 64),
    st.integers(READ_AHEAD_BYTES - 2, READ_AHEAD_BYTES + 2),
    st.integers(0, 5 * READ_AHEAD_BYTES),
)


@settings(max_examples=200, deadline=None)
@given(wanted=st.lists(SIZES, max_size=8), arrivals=st.lists(st.integers(1, 3 * READ_AHEAD_BYTES), min_size=1))
def test_everything_arrives_once_and_in_order(wanted: list[int], arrivals: list[int]) -> None:
    data = random.Random(len(arrivals)).randbytes(sum(wanted))
    intake, sent, taken = PeerReceiveBuffer(), 0, 0

    def receive() -> None:
        nonlocal sent
        free = intake.free()
        piece = data[sent : sent + min(len(free), arrivals[sent % len(arrivals)])]
        free[: len(piece)] = piece
        intake.add(len(piece))
        sent += len(piece)

    for count in wanted:
        receive()  # ahead of what is wanted
        intake.want(count)
        while not intake.complete:
            assert intake.free(), "there is a place for what is wanted"
            receive()
        assert bytes(intake.take()) == data[taken : taken + count]
        taken += count
        assert sent - taken <= READ_AHEAD_BYTES
