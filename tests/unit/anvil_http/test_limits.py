"""Tests the listener's flood limits, connection limits and timeout checks."""

from __future__ import annotations

import pytest
from h2.errors import ErrorCodes

from anvil_http.errors import FrameError
from anvil_http.http2.flood_limits import FloodGuard
from anvil_http.limits import ListenerLimits, limits_for


def test_updates_are_earned_by_what_was_sent() -> None:
    guard = FloodGuard(ListenerLimits(window_update_burst=2, window_update_per_second=1), 0)
    for count in range(1, 50):
        guard.window_update(0, count * 1024)
    guard.window_update(0, 49 * 1024)
    guard.window_update(0, 49 * 1024)
    with pytest.raises(FrameError) as caught:
        guard.window_update(0, 49 * 1024)
    assert caught.value.code == ErrorCodes.ENHANCE_YOUR_CALM


def test_ticks_are_fine_enough_for_the_shortest_limit() -> None:
    assert ListenerLimits().tick_seconds() == 5.0
    assert ListenerLimits(stall_seconds=1.0).tick_seconds() == 0.5
    assert ListenerLimits(idle_seconds=0.001).tick_seconds() == 0.02


def test_several_workers_ask_for_several_connections() -> None:
    assert limits_for(1).settled_streams == limits_for(1).max_streams
    assert limits_for(4).settled_streams == 16
    assert limits_for(4).max_streams == limits_for(1).max_streams


def test_connections_leave_room_for_other_files() -> None:
    assert limits_for(2, connections=8192, descriptors=1 << 20).max_connections == 8192
    assert limits_for(2, connections=8192, descriptors=4096).max_connections == 2048
    assert limits_for(2, connections=8192, descriptors=1500).max_connections == 476
    assert limits_for(2, connections=100, descriptors=4096).max_connections == 100


def test_a_body_is_waited_for_longer_than_by_applications_that_can_say_why_they_gave_up() -> None:
    limits = limits_for(1, stall_seconds=7.0)
    assert (limits.stall_seconds, limits.body_stall_seconds) == (7.0, 14.0)
