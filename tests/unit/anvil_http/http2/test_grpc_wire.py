"""gRPC's own framing, metadata and timeouts."""

from __future__ import annotations

import itertools
from urllib.parse import unquote

import pytest
from hypothesis import given
from hypothesis import strategies as st

from anvil_http.http2 import grpc_wire
from anvil_http.http2.grpc_wire import GrpcStatusError, MessageReader
from anvil_http.http2.receive_buffer import PINNED_RATIO


@pytest.mark.parametrize(
    ("value", "seconds"),
    [(b"1H", 3600), (b"2M", 120), (b"3S", 3), (b"4m", 0.004), (b"5u", 5e-6), (b"6n", 6e-9), (b"99999999S", 99999999)],
)
def test_timeouts(value: bytes, seconds: float) -> None:
    assert grpc_wire.timeout_seconds(value) == pytest.approx(seconds)


@pytest.mark.parametrize("value", [b"", b"S", b"1", b"1s", b"-1S", b"1.5S", b"123456789S", b"1 S"])
def test_wrong_timeouts(value: bytes) -> None:
    with pytest.raises(GrpcStatusError):
        grpc_wire.timeout_seconds(value)


@pytest.mark.parametrize("value", [b"application/grpc", b"application/grpc+proto", b"application/grpc; charset=x"])
def test_content_types(value: bytes) -> None:
    assert grpc_wire.is_grpc(value)
    assert grpc_wire.is_protobuf(value)


@pytest.mark.parametrize("value", [b"", b"application/grp", b"application/grpc-web", b"application/grpcx", b"text/x"])
def test_other_content_types(value: bytes) -> None:
    assert not grpc_wire.is_grpc(value)


@given(st.lists(st.binary(max_size=200)), st.lists(st.integers(0, 100_000), max_size=20))
def test_messages_are_the_same_however_they_arrive(messages: list[bytes], cuts: list[int]) -> None:
    data = b"".join(map(grpc_wire.frame_message, messages))
    edges = [0, *sorted(at % (len(data) + 1) for at in cuts), len(data)]
    reader = MessageReader(200)
    found = [message for begin, end in itertools.pairwise(edges) for message in reader.feed(data[begin:end])]
    reader.finish()
    assert found == messages


@given(st.lists(st.integers(0, 70_000), max_size=6), st.lists(st.integers(0, 500_000), max_size=12))
def test_long_messages_too_and_unfinished_ones_hold_little(sizes: list[int], cuts: list[int]) -> None:
    messages = [bytes([number]) * size for number, size in enumerate(sizes)]
    data = b"".join(map(grpc_wire.frame_message, messages))
    edges = [0, *sorted(at % (len(data) + 1) for at in cuts), len(data)]
    reader, found = MessageReader(70_000), []
    for begin, end in itertools.pairwise(edges):
        found += [b"".join(each) if isinstance(each, tuple) else each for each in reader.feed(data[begin:end])]
        missing = end - sum(len(message) + 5 for message in found)
        assert missing <= reader.held_bytes <= PINNED_RATIO * missing
    reader.finish()
    assert found == messages


@pytest.mark.parametrize(
    ("data", "code"), [(b"\x01", None), (b"\x01\0\0\0\0", 13), (b"\0\0\0\x04\x01", 8), (b"\0\xff\xff\xff\xff", 8)]
)
def test_wrong_messages(data: bytes, code: int | None) -> None:
    reader = MessageReader(1024)
    with pytest.raises(GrpcStatusError) as caught:
        reader.feed(data)
        reader.finish()
    assert caught.value.code == (code or grpc_wire.INTERNAL)


def test_metadata_leaves_out_what_is_http_or_reserved() -> None:
    headers = [
        (b"host", b"x"), (b"te", b"trailers"), (b"content-type", b"application/grpc"), (b"user-agent", b"grpc"),
        (b"grpc-timeout", b"1S"), (b"grpc-encoding", b"identity"), (b"grpc-trace-bin", b"AAAA"), (b"x-a", b"b"),
        (b"x-b-bin", b"AAH_"[:3] + b"/"), (b"x-c-bin", b"AA==,AQ"), (b"grpc-status-details-bin", b"Ag"),
    ]  # fmt: skip
    assert grpc_wire.decode_metadata(headers) == [
        ("x-a", "b"),
        ("x-b-bin", b"\x00\x01\xff"),
        ("x-c-bin", b"\x00"),
        ("x-c-bin", b"\x01"),
        ("grpc-status-details-bin", b"\x02"),
    ]


def test_callers_do_not_say_where_they_are() -> None:
    headers = [(b"anvil-client-address", b"192.0.2.1"), (b"user-agent", b"grpc-go/1.64")]
    assert grpc_wire.decode_metadata(headers) == []
    assert grpc_wire.client_metadata(headers, "203.0.113.9", "http") == [
        ("anvil-client-address", "203.0.113.9"),
        ("anvil-client-scheme", "http"),
        ("anvil-client-agent", "grpc-go/1.64"),
    ]


metadata = st.lists(
    st.one_of(
        st.tuples(st.from_regex(r"[a-z]{1,8}", fullmatch=True), st.from_regex(r"[ -~]{0,20}", fullmatch=True)),
        st.tuples(st.from_regex(r"[a-z]{1,8}-bin", fullmatch=True), st.binary(max_size=20)),
    ).filter(lambda item: item[0] not in ("te", "host", "expect"))
)


@given(metadata)
def test_metadata_survives_both_ways(items: list[tuple[str, str | bytes]]) -> None:
    assert grpc_wire.decode_metadata(grpc_wire.encode_metadata(items)) == items


@given(st.text(min_size=1))
def test_details_survive(details: str) -> None:
    details = details.encode("utf-8", "replace").decode()
    (_, status), (_, message) = grpc_wire.status_trailers(5, details)
    assert status == b"5"
    assert message.isascii()
    assert not set(message) & set(range(0x20))
    assert unquote(message) == details


@pytest.mark.parametrize("size", [0, 1, grpc_wire.LARGE_MESSAGE_BYTES - 1, grpc_wire.LARGE_MESSAGE_BYTES])
def test_a_body_of_one_message_needs_no_reader(size: int) -> None:
    message = bytes(number % 251 for number in range(size))
    assert grpc_wire.parse_single_message(memoryview(grpc_wire.frame_message(message)), size) == message


@pytest.mark.parametrize(
    "body",
    [b"", b"\0\0\0\0", b"\0\0\0\0\2a", b"\0\0\0\0\1ab", b"\1\0\0\0\1a", b"\0\0\0\0\4long"],
    ids=["nothing", "half a prefix", "half a message", "more behind it", "compressed", "past the limit"],
)
def test_other_bodies_are_left_to_the_reader(body: bytes) -> None:
    assert grpc_wire.parse_single_message(memoryview(body), 3) is None
