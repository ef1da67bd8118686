"""Which news go out first, and how often."""

from __future__ import annotations

from gossip.core.broadcast_queue import BroadcastQueue

ROOM = 1000


def test_what_was_told_least_goes_first_and_each_so_many_times() -> None:
    queue = BroadcastQueue(10)
    queue.put(b"a", b"a" * 50)
    assert queue.take(ROOM, 3) == [b"a" * 50]
    queue.put(b"b", b"b" * 50)
    assert queue.take(60, 3) == [b"b" * 50]
    assert [queue.take(ROOM, 3) for _ in range(3)] == [[b"a" * 50, b"b" * 50]] * 2 + [[]]


def test_newer_news_take_the_place_of_older_ones() -> None:
    queue = BroadcastQueue(10)
    queue.put(b"a", b"old")
    queue.take(ROOM, 3)
    queue.put(b"a", b"new")
    assert [queue.take(ROOM, 2) for _ in range(3)] == [[b"new"], [b"new"], []]


def test_a_full_queue_lets_go_of_what_was_told_most() -> None:
    queue = BroadcastQueue(2)
    queue.put(b"a", b"a")
    queue.take(ROOM, 9)
    queue.put(b"b", b"b")
    queue.put(b"c", b"c")
    assert len(queue) == 2
    assert queue.take(ROOM, 9) == [b"b", b"c"]


def test_what_does_not_fit_waits() -> None:
    queue = BroadcastQueue(10)
    queue.put(b"a", b"a" * 500)
    queue.put(b"b", b"b" * 100)
    assert queue.take(200, 9) == [b"b" * 100]
    assert queue.take(ROOM, 9) == [b"a" * 500, b"b" * 100]


def test_small_news_fill_the_room_that_larger_ones_leave() -> None:
    queue = BroadcastQueue(10)
    queue.put(b"small", b"s")
    queue.take(ROOM, 9)
    queue.put(b"a", b"a" * 50)
    queue.put(b"b", b"b" * 50)
    assert queue.take(51, 9) == [b"a" * 50, b"s"]
    assert queue.take(51, 9) == [b"b" * 50, b"s"]
