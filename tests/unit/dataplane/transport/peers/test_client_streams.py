"""Which connections to a peer are kept for the next request, and for how long."""

from __future__ import annotations

from typing import cast

from dataplane.transport.peers.client_streams import PeerStream, PeerStreamPool
from tests.support.waiting import until


class Connection:
    def __init__(self) -> None:
        self.open = True

    def abort(self) -> None:
        self.open = False


def kept(streams: PeerStreamPool, count: int) -> list[Connection]:
    connections = [Connection() for _ in range(count)]
    for connection in connections:
        streams.release(cast(PeerStream, connection))
    return connections


async def test_the_one_used_last_serves_next_unless_it_ended() -> None:
    streams = PeerStreamPool(keep_seconds=60.0, most=10)
    first, second, third = kept(streams, 3)
    third.abort()
    assert [cast(Connection | None, streams.take()) for _ in range(3)] == [second, first, None]
    streams.close()


async def test_connections_that_nobody_uses_are_closed() -> None:
    streams = PeerStreamPool(keep_seconds=0.05, most=10)
    connections = kept(streams, 3)
    await until(lambda: not any(connection.open for connection in connections), "they expire")
    assert streams.take() is None
    streams.close()


async def test_nothing_is_kept_for_a_node_that_is_no_member_any_more() -> None:
    streams = PeerStreamPool(keep_seconds=60.0, most=10)
    before = kept(streams, 2)
    streams.close()
    assert not any(connection.open for connection in before + kept(streams, 1))
