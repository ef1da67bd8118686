"""Turns at the way out: fair, bounded, and in few writes."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator

import pytest
from hpack import Encoder

from anvil_http.http2.connection import ServerConnection
from anvil_http.http2.write_scheduler import FLUSH_BYTES, WriteScheduler
from anvil_http.limits import ListenerLimits
from tests.support.doubles.fake_transport import FakeTransport
from tests.support.requests.raw_http2 import DATA, END_HEADERS, END_STREAM, HEADERS, SETTINGS, frame, settings_payload

KIB = 1024


class Reply:
    """A stream with so many bytes to send; notes when it was served."""

    def __init__(self, number: int, size: int, served: list[int]) -> None:
        self.id = number
        self.unsent = memoryview(bytes([number]) * size)
        self.unsent_ends = True
        self.queued = False
        self._served = served

    def sent(self, count: int) -> None:
        self._served.append(self.id)
        self.unsent = self.unsent[count:]


class CountingTransport(FakeTransport):
    def __init__(self) -> None:
        super().__init__(asyncio.Protocol())
        self.writes: list[int] = []

    def write(self, data: bytes | bytearray | memoryview) -> None:
        super().write(data)
        self.writes.append(len(data))

    def writelines(self, list_of_data: list[bytes]) -> None:
        self.written += b"".join(list_of_data)
        self.writes.append(sum(map(len, list_of_data)))


class Bench:
    def __init__(self, window: int = 1 << 24) -> None:
        self.loop = asyncio.new_event_loop()
        self.connection = ServerConnection(ListenerLimits())
        self.connection.open()
        settings = frame(SETTINGS, 0, 0, settings_payload({4: window}))
        self.connection.receive(SETTINGS, 0, 0, settings)
        self.connection.take_output()
        self.connection.window_update(0, 1 << 24)
        self.transport = CountingTransport()
        self.write_scheduler = WriteScheduler(
            self.transport, self.connection, self.loop, ListenerLimits(quantum_bytes=64 * KIB)
        )
        self.served: list[int] = []
        self._encoder = Encoder()

    def reply(self, number: int, size: int) -> Reply:
        pseudo = [(":method", "GET"), (":scheme", "http"), (":authority", "a"), (":path", "/")]
        head = frame(HEADERS, END_HEADERS | END_STREAM, number, self._encoder.encode(pseudo))
        self.connection.receive(HEADERS, END_HEADERS | END_STREAM, number, head)
        self.connection.send_block(number, [(b":status", b"200")], end=False)
        return Reply(number, size, self.served)

    def turn(self) -> None:
        self.loop.run_until_complete(asyncio.sleep(0))


@pytest.fixture
def bench() -> Iterator[Bench]:
    made = Bench()
    yield made
    made.loop.close()


def test_replies_take_turns(bench: Bench) -> None:
    bench.write_scheduler.pause()
    for reply in (bench.reply(1, 256 * KIB), bench.reply(3, 128 * KIB), bench.reply(5, 10)):
        bench.write_scheduler.enqueue(reply)
    bench.write_scheduler.resume()
    assert bench.served == [1, 3, 5, 1, 3, 1]  # the last half at once: nobody else waits


def test_nothing_is_written_while_the_socket_is_full(bench: Bench) -> None:
    bench.write_scheduler.pause()
    reply = bench.reply(1, 256 * KIB)
    bench.write_scheduler.enqueue(reply)
    assert len(reply.unsent) == 256 * KIB
    bench.write_scheduler.resume()
    assert len(reply.unsent) == 0


def test_a_stream_has_one_place_in_the_queue(bench: Bench) -> None:
    bench.write_scheduler.pause()
    reply = bench.reply(1, 128 * KIB)
    for _ in range(1000):
        bench.write_scheduler.enqueue(reply)
    assert len(bench.write_scheduler._queue) == 1
    bench.write_scheduler.resume()
    assert bench.served == [1]
    assert not reply.queued


def test_a_stream_without_window_leaves_the_queue() -> None:
    bench = Bench(window=1000)
    reply, other = bench.reply(1, 5000), bench.reply(3, 500)
    bench.write_scheduler.enqueue(reply)
    bench.write_scheduler.enqueue(other)
    assert (len(reply.unsent), len(other.unsent)) == (4000, 0)
    assert not bench.write_scheduler._queue
    bench.connection.window_update(1, 4000)
    bench.write_scheduler.enqueue(reply)
    assert len(reply.unsent) == 0
    bench.loop.close()


def test_a_forgotten_stream_is_not_served(bench: Bench) -> None:
    bench.write_scheduler.pause()
    reply = bench.reply(1, 100)
    bench.write_scheduler.enqueue(reply)
    bench.write_scheduler.forget(reply)
    bench.write_scheduler.forget(reply)
    bench.write_scheduler.resume()
    assert bench.served == []


def test_small_replies_of_one_turn_leave_together(bench: Bench) -> None:
    for number in (1, 3, 5):
        bench.write_scheduler.enqueue(bench.reply(number, 100))
    assert bench.transport.writes == []
    bench.turn()
    assert len(bench.transport.writes) == 1
    kinds, written = [], bytes(bench.transport.written)
    while written:
        kinds.append(written[3])
        written = written[9 + int.from_bytes(written[:3], "big") :]
    assert kinds == [HEADERS, DATA] * 3


def test_large_replies_leave_in_few_writes(bench: Bench) -> None:
    bench.write_scheduler.enqueue(bench.reply(1, 1024 * KIB))
    bench.turn()
    assert len(bench.transport.written) > 1024 * KIB
    assert len(bench.transport.writes) <= 17


def test_nothing_is_written_to_a_closed_connection(bench: Bench) -> None:
    bench.write_scheduler.enqueue(bench.reply(1, 100))
    bench.transport.close()
    bench.turn()
    assert bench.transport.writes == []


def test_a_few_bytes_leave_with_the_head_unless_others_wait(bench: Bench) -> None:
    one, other = bench.reply(1, 0), bench.reply(3, 200 * KIB)
    assert bench.write_scheduler.try_send_small(one, b"small")
    bench.turn()
    assert len(bench.transport.writes) == 1
    assert bytes(bench.transport.written).endswith(b"small")
    bench.write_scheduler.pause()
    bench.write_scheduler.enqueue(other)
    assert not bench.write_scheduler.try_send_small(one, b"not before the other")


def test_a_few_bytes_wait_for_the_window() -> None:
    narrow = Bench(window=3)
    assert not narrow.write_scheduler.try_send_small(narrow.reply(1, 0), b"four")
    assert narrow.write_scheduler.try_send_small(narrow.reply(3, 0), b"one")
    narrow.loop.close()


def test_many_small_pieces_are_not_collected_without_end(bench: Bench) -> None:
    one = bench.reply(1, 0)
    for _ in range(4 * FLUSH_BYTES // (4 * KIB)):
        assert bench.write_scheduler.try_send_small(one, bytes(4 * KIB))
    assert len(bench.transport.writes) >= 3


def test_a_long_message_leaves_with_the_end_of_its_reply(bench: Bench) -> None:
    data = bytes(range(256)) * 4 * KIB
    reply = bench.reply(1, 0)
    assert bench.write_scheduler.takes(reply, len(b"head"), len(data))
    bench.write_scheduler.send_large(reply, b"head", memoryview(data))
    bench.connection.send_block(1, [(b"grpc-status", b"0")], end=True)
    bench.write_scheduler.flush()
    assert len(bench.transport.writes) == 1
    body, written = b"", bytes(bench.transport.written)
    while written:
        end = 9 + int.from_bytes(written[:3], "big")
        body += written[9:end] if written[3] == DATA else b""
        written = written[end:]
    assert body == b"head" + data


def test_a_long_message_leaves_alone_only_where_nothing_is_before_it_and_there_is_room() -> None:
    bench, data = Bench(window=2 * FLUSH_BYTES + 7), bytes(FLUSH_BYTES)
    reply = bench.reply(1, 0)
    bench.connection.max_outbound_frame_size = 1024 * KIB
    assert not bench.write_scheduler.try_send_direct(reply, b"head", data), "the head of the reply has not left"
    bench.write_scheduler.flush()
    bench.write_scheduler.pause()
    assert not bench.write_scheduler.try_send_direct(reply, b"head", data)
    bench.write_scheduler.resume()
    assert bench.write_scheduler.try_send_direct(reply, b"head", data)
    assert bytes(bench.transport.written).endswith(frame(DATA, 0, 1, b"head" + data))
    assert not bench.write_scheduler.try_send_direct(reply, b"head", data), "the window lacks a byte"
    bench.loop.close()
