"""The state of a connection, without a socket: windows, streams, settings and what ends them."""

from __future__ import annotations

import struct

import pytest
from h2.errors import ErrorCodes
from hpack import Encoder

from anvil_http.errors import FrameError
from anvil_http.http2.connection import (
    CONNECTION_WINDOW_BYTES,
    MAX_CACHED_HEADS,
    MAX_TRACKED_RESETS,
    Buffers,
    GoAwayReceived,
    Http2Event,
    LateHeaders,
    RequestReceived,
    ServerConnection,
    StreamReset,
)
from anvil_http.http2.hpack_encoder import encode_literals
from anvil_http.http2.request_head import MalformedRequest, RequestHead
from anvil_http.limits import ListenerLimits
from tests.support.requests.raw_http2 import (
    DATA,
    END_HEADERS,
    END_STREAM,
    GOAWAY,
    HEADERS,
    RST_STREAM,
    SETTINGS,
    WINDOW_UPDATE,
    frame,
    settings_payload,
)

LIMITS = ListenerLimits(max_streams=3, stream_window_bytes=100_000, initial_buffer_bytes=50_000)


def receive(connection: ServerConnection, raw: bytes) -> Http2Event | None:
    return connection.receive(raw[3], raw[4], int.from_bytes(raw[5:9]), raw)


def opened(limits: ListenerLimits = LIMITS) -> tuple[ServerConnection, Encoder]:
    connection = ServerConnection(limits)
    connection.open()
    receive(connection, frame(SETTINGS, 0, 0))
    connection.take_output()
    return connection, Encoder()


def request(
    connection: ServerConnection, encoder: Encoder, stream: int, *more: tuple[str, str], end: bool = True
) -> RequestHead | MalformedRequest:
    pseudo = [(":method", "GET"), (":scheme", "http"), (":authority", "a"), (":path", "/")]
    flags = END_HEADERS | (END_STREAM if end else 0)
    event = receive(connection, frame(HEADERS, flags, stream, encoder.encode([*pseudo, *more])))
    assert isinstance(event, RequestReceived)
    assert (event.stream_id, event.ended) == (stream, end)
    return event.head


def output(connection: ServerConnection) -> list[tuple[int, int, int, bytes]]:
    data, frames = connection.take_output(), []
    while data:
        length = int.from_bytes(data[:3], "big")
        frames.append((data[3], data[4], int.from_bytes(data[5:9], "big"), data[9 : 9 + length]))
        data = data[9 + length :]
    return frames


def test_settings_are_in_force_from_the_start() -> None:
    """Not from the acknowledgement on: till then the windows of both sides would differ."""
    connection = ServerConnection(LIMITS)
    connection.open()
    frames = output(connection)
    sent = dict(struct.iter_unpack(">HI", frames[0][3]))
    assert sent == {2: 0, 3: 3, 4: 50_000, 5: 256 * 1024, 6: 64 * 1024}
    assert frames[1] == (WINDOW_UPDATE, 0, 0, struct.pack(">I", CONNECTION_WINDOW_BYTES - 65535))
    receive(connection, frame(SETTINGS, 0, 0))
    request(connection, Encoder(), 1, end=False)
    assert connection.unused_window(1) == 50_000


def test_a_streams_window_grows_once_its_body_is_asked_for() -> None:
    connection, encoder = opened()
    request(connection, encoder, 1, end=False)
    assert connection.begin_data(1, 20_000)
    connection.widen(1, 100_000)
    assert output(connection) == [(WINDOW_UPDATE, 0, 1, struct.pack(">I", 50_000))]
    assert connection.unused_window(1) == 80_000
    connection.consumed(1, 20_000)
    assert connection.begin_data(1, 80_000)
    connection.consumed(1, 80_000)
    ((_, _, stream, payload),) = [each for each in output(connection) if each[2]]
    assert (stream, payload) == (1, struct.pack(">I", 100_000)), "all of the larger window comes back"


def test_a_window_is_not_made_smaller_nor_for_a_stream_that_is_over() -> None:
    connection, encoder = opened()
    request(connection, encoder, 1, end=False)
    connection.widen(1, 50_000)
    connection.widen(1, 1000)
    connection.widen(5, 100_000)
    connection.end_data(1)
    connection.widen(1, 100_000)
    assert output(connection) == []


def test_sending_goes_on_after_the_peers_goaway() -> None:
    connection, encoder = opened()
    request(connection, encoder, 1)
    assert receive(connection, frame(GOAWAY, 0, 0, struct.pack(">II", 0, 0))) == GoAwayReceived(0)
    connection.send_block(1, [(b":status", b"200")], end=False)
    buffers: Buffers = []
    connection.write_data(1, memoryview(b"body"), buffers, end=True)
    assert buffers[0][3] == HEADERS
    assert b"".join(buffers[1:]) == frame(DATA, END_STREAM, 1, b"body")


def test_sending_and_receiving_go_on_after_our_goaway() -> None:
    connection, encoder = opened()
    request(connection, encoder, 1, end=False)
    connection.go_away(ErrorCodes.NO_ERROR, 1, "bye")
    assert output(connection) == [(GOAWAY, 0, 0, struct.pack(">II", 1, 0) + b"bye")]
    assert connection.begin_data(1, 4)
    connection.end_data(1)
    connection.send_block(1, [(b":status", b"200")], end=True)
    assert connection.is_closed(1)


def test_the_stream_limit_is_the_owners_to_enforce() -> None:
    connection, encoder = opened()
    for stream in range(1, 21, 2):
        request(connection, encoder, stream, end=False)
    connection.reset(19, ErrorCodes.REFUSED_STREAM)
    assert output(connection) == [(RST_STREAM, 0, 19, struct.pack(">I", 7))]
    request(connection, encoder, 21)


def test_content_length_is_the_owners_to_enforce() -> None:
    connection, encoder = opened()
    request(connection, encoder, 1, ("content-length", "5"), end=False)
    assert connection.begin_data(1, 100)
    connection.end_data(1)


def test_the_connections_window_comes_back_on_receipt_and_a_streams_on_consumption() -> None:
    connection, encoder = opened(ListenerLimits(stream_window_bytes=1 << 24, initial_buffer_bytes=1 << 24))
    request(connection, encoder, 1, end=False)
    received = 0
    while received < CONNECTION_WINDOW_BYTES * 3 // 4:
        assert connection.begin_data(1, 1 << 20)
        received += 1 << 20
    updates = output(connection)
    assert {stream for _, _, stream, _ in updates} == {0}
    assert sum(int.from_bytes(payload, "big") for *_, payload in updates) >= CONNECTION_WINDOW_BYTES // 2
    connection.consumed(1, received)
    ((kind, _, stream, payload),) = output(connection)
    assert (kind, stream, int.from_bytes(payload, "big")) == (WINDOW_UPDATE, 1, received)


def test_more_than_a_streams_window_resets_it_alone() -> None:
    connection, encoder = opened()
    request(connection, encoder, 1, end=False)
    request(connection, encoder, 3, end=False)
    assert not connection.begin_data(1, 50_001)
    assert output(connection) == [(RST_STREAM, 0, 1, struct.pack(">I", ErrorCodes.FLOW_CONTROL_ERROR))]
    assert connection.begin_data(3, 50_000)


def test_more_than_the_connections_window_ends_it() -> None:
    connection, encoder = opened(ListenerLimits(stream_window_bytes=2**31 - 1, initial_buffer_bytes=2**31 - 1))
    request(connection, encoder, 1, end=False)
    with pytest.raises(FrameError) as caught:
        connection.begin_data(1, CONNECTION_WINDOW_BYTES + 1)
    assert caught.value.code == ErrorCodes.FLOW_CONTROL_ERROR


def test_data_for_a_stream_that_is_over_is_counted_and_dropped() -> None:
    connection, encoder = opened()
    request(connection, encoder, 1, end=False)
    connection.reset(1, ErrorCodes.NO_ERROR)
    output(connection)
    before = connection.unused_window(0)
    assert not connection.begin_data(1, 1000)
    assert connection.unused_window(0) == before - 1000
    with pytest.raises(FrameError):
        connection.begin_data(3, 1)
    with pytest.raises(FrameError):
        connection.begin_data(2, 1)


def test_data_frames_are_cut_to_the_peers_size_and_charged_to_both_windows() -> None:
    connection, encoder = opened()
    request(connection, encoder, 1)
    connection.send_block(1, [(b":status", b"200")], end=False)
    connection.take_output()
    buffers: Buffers = []
    body = bytes(range(256)) * 160
    connection.write_data(1, memoryview(body), buffers, end=True)
    lengths = [int.from_bytes(header[:3], "big") for header in buffers[::2]]
    assert lengths == [16384, 16384, len(body) - 2 * 16384]
    assert [header[4] for header in buffers[::2]] == [0, 0, END_STREAM]
    assert b"".join(buffers[1::2]) == body
    assert all(isinstance(piece, memoryview) and piece.obj is body for piece in buffers[1::2])
    assert connection.outbound_flow_control_window == 65535 - len(body)
    assert connection.is_closed(1)


def test_a_short_reply_is_written_whole_or_not_at_all() -> None:
    connection, encoder = opened()
    request(connection, encoder, 1)
    receive(connection, frame(SETTINGS, 0, 0, settings_payload({4: 4})))
    connection.take_output()
    head, trailers = encode_literals([(b":status", b"200")]), encode_literals([(b"grpc-status", b"0")])
    assert not connection.write_reply(1, head, b"more!", trailers)
    assert not connection.write_reply(1, head, b"body", encode_literals([(b"x-long", b"v" * 20_000)]))
    assert not connection.has_output
    assert connection.write_reply(1, head, b"body", trailers)
    frames = output(connection)
    assert [(kind, flags) for kind, flags, *_ in frames] == [
        (HEADERS, END_HEADERS),
        (DATA, 0),
        (HEADERS, END_HEADERS | END_STREAM),
    ]
    assert [frames[1][-1], frames[2][-1]] == [b"body", trailers]
    assert connection.outbound_flow_control_window == 65535 - 4
    assert connection.is_closed(1)


def test_a_long_header_block_is_continued() -> None:
    connection, encoder = opened()
    request(connection, encoder, 1)
    connection.send_block(1, [(b":status", b"200"), (b"x-long", b"v" * 40_000)], end=True)
    frames = output(connection)
    assert [(kind, flags) for kind, flags, *_ in frames] == [(HEADERS, END_STREAM), (9, 0), (9, END_HEADERS)]
    assert len(b"".join(payload for *_, payload in frames)) > 40_000


def test_settings_of_the_peer_change_windows_and_frames() -> None:
    connection, encoder = opened()
    request(connection, encoder, 1)
    receive(connection, frame(SETTINGS, 0, 0, settings_payload({4: 50_000, 5: 20_000})))
    assert connection.send_window(1) == 50_000
    connection.send_block(1, [(b":status", b"200")], end=False)
    connection.take_output()
    buffers: Buffers = []
    connection.write_data(1, memoryview(bytes(30_000)), buffers, end=False)
    assert [int.from_bytes(header[:3], "big") for header in buffers[::2]] == [20_000, 10_000]


def test_window_updates() -> None:
    connection, encoder = opened()
    request(connection, encoder, 1)
    connection.window_update(0, 1000)
    connection.window_update(1, 10)
    assert (connection.outbound_flow_control_window, connection.send_window(1)) == (66_535, 65_545)
    connection.window_update(1, 2**31 - 1)
    assert output(connection) == [(RST_STREAM, 0, 1, struct.pack(">I", ErrorCodes.FLOW_CONTROL_ERROR))]
    with pytest.raises(FrameError):
        connection.window_update(0, 2**31 - 1)
    with pytest.raises(FrameError):
        connection.window_update(99, 1)


def test_what_is_remembered_of_streams_is_bounded() -> None:
    connection, encoder = opened()
    for stream in range(1, 6001, 2):
        request(connection, encoder, stream, ("x-number", f"{stream}"), end=stream % 4 == 1)
        if stream % 4 == 1:
            connection.send_block(stream, [(b":status", b"200")], end=True)
        else:
            connection.reset(stream, ErrorCodes.CANCEL)
    assert not connection.streams
    assert len(connection._given_up) == MAX_TRACKED_RESETS
    assert len(connection._heads) <= MAX_CACHED_HEADS


def test_a_head_that_comes_again_is_read_once() -> None:
    """The cache stays correct when a change to the HPACK table gives the same bytes another meaning."""
    connection, encoder = opened()
    request(connection, encoder, 1, ("x-a", "1"))
    second = request(connection, encoder, 3, ("x-a", "1"))
    assert request(connection, encoder, 5, ("x-a", "1")) is second
    changed = request(connection, encoder, 7, ("x-a", "2"))
    assert isinstance(changed, RequestHead)
    assert (b"x-a", b"2") in changed.headers
    again = request(connection, encoder, 9, ("x-a", "1"))
    assert again == second


def test_headers_after_a_reset_of_ours_are_read_and_dropped() -> None:
    connection, encoder = opened()
    request(connection, encoder, 1, end=False)
    connection.reset(1, ErrorCodes.NO_ERROR)
    trailers = frame(HEADERS, END_HEADERS | END_STREAM, 1, encoder.encode([("x-late", "yes")]))
    assert receive(connection, trailers) == LateHeaders()
    head = request(connection, encoder, 3, ("x-late", "yes"))
    assert isinstance(head, RequestHead)
    assert (b"x-late", b"yes") in head.headers


def test_headers_after_the_end_of_a_request() -> None:
    connection, encoder = opened()
    request(connection, encoder, 1)
    more = frame(HEADERS, END_HEADERS | END_STREAM, 1, encoder.encode([("x", "y")]))
    assert receive(connection, more) == StreamReset(1)
    assert [kind for kind, *_ in output(connection)] == [RST_STREAM]
    request(connection, encoder, 3)
    connection.send_block(3, [(b":status", b"200")], end=True)
    with pytest.raises(FrameError) as caught:
        receive(connection, frame(HEADERS, END_HEADERS | END_STREAM, 3, encoder.encode([("x", "y")])))
    assert caught.value.code == ErrorCodes.STREAM_CLOSED


def test_a_head_that_differs_in_its_request_id_is_read_once() -> None:
    connection, encoder = opened()
    pseudo = [(":method", "POST"), (":scheme", "http"), (":authority", "a"), (":path", "/b")]
    request(connection, encoder, 1)
    heads = []
    for number in range(1, 5):
        value = b"%016d" % number
        block = encoder.encode(pseudo) + b"\x00\x0cx-request-id\x10" + value
        event = receive(connection, frame(HEADERS, END_HEADERS | END_STREAM, 1 + 2 * number, block))
        assert isinstance(event, RequestReceived)
        assert isinstance(event.head, RequestHead)
        assert event.head.all_headers == [(b"host", b"a"), (b"x-request-id", value)]
        heads.append(event.head)
    assert heads[2].kept is heads[3].kept


@pytest.mark.parametrize("value", [b"a value with it: \x00\x0cx-request-id\x100123456789abcdef", b"0123456789abcde\n"])
def test_bytes_that_look_like_a_request_id(value: bytes) -> None:
    """At the end of another header's value, or with what no header may hold."""
    connection, encoder = opened()
    pseudo = encoder.encode([(":method", "GET"), (":scheme", "http"), (":authority", "a"), (":path", "/")])
    name = b"x-request-id" if len(value) == 16 else b"x-other"
    block = pseudo + b"\x00" + bytes([len(name)]) + name + bytes([len(value)]) + value
    for stream in (1, 3, 5):
        event = receive(connection, frame(HEADERS, END_HEADERS | END_STREAM, stream, block))
        assert isinstance(event, RequestReceived)
        assert isinstance(event.head, MalformedRequest)
        pseudo = encoder.encode([(":method", "GET"), (":scheme", "http"), (":authority", "a"), (":path", "/")])
        block = pseudo + block[-len(value) - len(name) - 3 :]
