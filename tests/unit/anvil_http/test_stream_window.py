"""The window that a peer has: never more than it was given, and given back in few frames."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from anvil_http.http2.receive_buffer import StreamWindow


@given(st.integers(1, 100_000), st.lists(st.tuples(st.integers(0, 30_000), st.integers(0, 30_000)), max_size=60))
def test_what_a_peer_may_have_outstanding_never_exceeds_the_window(most: int, steps: list[tuple[int, int]]) -> None:
    window, unconsumed, allowance = StreamWindow(most), 0, most
    for wanted, read in steps:
        sent = min(wanted, allowance)
        assert window.take(sent)
        unconsumed += sent
        allowance -= sent
        consumed = min(read, unconsumed)
        unconsumed -= consumed
        allowance += window.release(consumed)
        assert window.left_bytes == allowance <= most - unconsumed
    allowance += window.release(unconsumed)
    assert allowance > 0, "a peer whose bytes were all consumed may go on"


def test_most_of_a_window_comes_back_at_a_time() -> None:
    window = StreamWindow(1000)
    assert window.take(700)
    assert [window.release(300), window.release(400)] == [0, 0]
    assert window.take(100)
    assert window.release(100) == 800


def test_more_than_the_window_is_too_much() -> None:
    window = StreamWindow(10)
    assert window.take(10)
    assert not window.take(1)


def test_a_window_is_widened_once() -> None:
    window = StreamWindow(10)
    assert (window.widen(30), window.widen(30), window.widen(5)) == (20, 0, 0)
    assert window.left_bytes == 30
