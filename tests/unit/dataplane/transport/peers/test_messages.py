"""Messages between peers: what was said is heard, and nothing else can pass for it."""

from __future__ import annotations

import pytest

from dataplane.transport.base import (
    ShardFailure,
    ShardMissing,
    ShardUnreadable,
    StoreFailed,
    StoreFull,
    StoreReadOnly,
)
from dataplane.transport.peers.messages import (
    COALESCE_BYTES,
    HEAD,
    MAX_PAYLOAD_BYTES,
    BadMessage,
    ConnectionAuthenticator,
    MessageAuthenticator,
    PeerMessage,
    body_bytes,
    decode_failure,
    encode_failure,
    split_payload,
)

KEY = b"k" * 32
BOTH = pytest.mark.parametrize("kind", [MessageAuthenticator, ConnectionAuthenticator])


def opened(seal: MessageAuthenticator, data: bytes) -> PeerMessage:
    head, body = data[: HEAD.size], data[HEAD.size :]
    assert body_bytes(head) == len(body)
    return seal.open(head, body)


@BOTH
@pytest.mark.parametrize("sizes", [(), (0,), (5, 0, 7), (COALESCE_BYTES + 1,), (3, COALESCE_BYTES + 1, 4, 5, 1 << 20)])
def test_a_message_arrives_as_it_was(sizes: tuple[int, ...], kind: type[MessageAuthenticator]) -> None:
    payload = [bytes([number]) * size for number, size in enumerate(sizes)]
    sent = kind(KEY, asks=True).seal({"a": [1, "b"]}, payload)
    message = opened(kind(KEY, asks=False), b"".join(sent))
    assert message.description == {"a": [1, "b"]}
    assert split_payload(message.payload, sizes) == payload


def test_large_buffers_are_not_copied() -> None:
    large = bytes(1 << 20)
    assert any(buffer is large for buffer in MessageAuthenticator(KEY, asks=True).seal({}, [b"head", large]))


@BOTH
def test_no_byte_can_be_changed(kind: type[MessageAuthenticator]) -> None:
    data = b"".join(kind(KEY, asks=True).seal({"a": 1}, [b"payload"]))
    for place in range(len(data)):
        changed = bytearray(data)
        changed[place] ^= 1
        with pytest.raises((BadMessage, AssertionError)):
            opened(kind(KEY, asks=False), bytes(changed))


@BOTH
def test_messages_cannot_change_places_or_come_back(kind: type[MessageAuthenticator]) -> None:
    asking, answering = kind(KEY, asks=True), kind(KEY, asks=False)
    first, second = (b"".join(asking.seal({"number": number})) for number in (1, 2))
    with pytest.raises(BadMessage):
        opened(answering, second)
    assert opened(answering, first).description == {"number": 1}
    with pytest.raises(BadMessage):
        opened(answering, first)
    with pytest.raises(BadMessage):
        opened(asking, first)
    assert opened(answering, second).description == {"number": 2}


def test_too_large_a_message_is_neither_made_nor_awaited() -> None:
    with pytest.raises(ValueError, match="too large"):
        MessageAuthenticator(KEY, asks=True).seal({}, [memoryview(bytes(1 << 20))] * 65)
    with pytest.raises(BadMessage):
        body_bytes(HEAD.pack(b"", 2, MAX_PAYLOAD_BYTES + 1))


@pytest.mark.parametrize("lengths", [[], [4], [6], [-1, 6], [5, 1]])
def test_lengths_must_be_those_of_the_payload(lengths: list[int]) -> None:
    with pytest.raises(BadMessage):
        split_payload(memoryview(b"12345"), lengths)


@pytest.mark.parametrize("failure", [ShardMissing("a"), ShardUnreadable("b"), StoreFull("c"), StoreFailed("d")])
def test_failures_keep_their_kind(failure: ShardFailure) -> None:
    there = decode_failure(encode_failure(failure))
    assert type(there) is type(failure)
    assert str(there) == str(failure)


def test_a_store_that_is_read_only_has_failed_for_others() -> None:
    assert type(decode_failure(encode_failure(StoreReadOnly("mounted read-only", 100)))) is StoreFailed


@pytest.mark.parametrize("said", [None, "failed", ["failed"], ["burnt", "x"], ["failed", 1]])
def test_what_is_no_failure_is_refused(said: object) -> None:
    with pytest.raises(BadMessage):
        decode_failure(said)
