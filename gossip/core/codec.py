"""Encodes and decodes gossip datagrams and exchanged membership states.

A datagram has this layout, with sizes in bytes and big-endian numbers:

    version 1 | kind 1 | number 4 | target 16 (ping requests only) | updates to the end

Any deviation rejects the whole input with `Malformed`, because every legitimate sender uses this encoder. Members list
their protocol versions in their metadata, so that a newer version can be used once all of them support it.
"""

from __future__ import annotations

import functools
import struct
from collections.abc import Iterable

from gossip.core.config import MAX_MEMBERS
from gossip.core.messages import (
    NODE_ID_BYTES,
    Accusation,
    Ack,
    Alive,
    Belief,
    Broadcast,
    Gossip,
    Message,
    Nack,
    News,
    Ping,
    PingRequest,
    Status,
)
from gossip.core.metadata import MAX_METADATA_BYTES, Malformed, pack_metadata, unpack_metadata

PROTOCOL_VERSION = 1
MAX_DATAGRAM_BYTES = 1100
"""The maximum datagram size. It fits in a QUIC datagram frame at QUIC's minimum packet size of 1200 bytes."""
MAX_PAYLOAD_BYTES = 512
BROADCAST_ID_BYTES = 8
MAX_INCARNATION = 1 << 48
"""The highest valid incarnation, which is not reached in practice.

Members stop at it, because other nodes reject higher values.
"""

_PLAIN = struct.Struct(">BBI")
_REQUEST = struct.Struct(">BBI16s")
_PING, _REQUESTED, _ACK, _NACK, _GOSSIP = range(5)

_ALIVE = struct.Struct(">B16sQH")
_ACCUSED = struct.Struct(">B16sQ16s")
_BROADCAST = struct.Struct(">B8sH")
_BROADCAST_KIND = 4
"""The update kind of a broadcast. It follows the `Status` values, which are the kinds of the other updates."""

_STATE = struct.Struct(">BH")
_BELIEF = struct.Struct(">B16sQIH")
MAX_STATE_BYTES = _STATE.size + MAX_MEMBERS * (_BELIEF.size + MAX_METADATA_BYTES)


def pack_message(message: Message) -> bytes:
    """Encode the header of a datagram. Packed updates may be appended, up to `MAX_DATAGRAM_BYTES`."""
    match message:
        case Ping(number):
            return _PLAIN.pack(PROTOCOL_VERSION, _PING, number)
        case Ack(number):
            return _PLAIN.pack(PROTOCOL_VERSION, _ACK, number)
        case Nack(number):
            return _PLAIN.pack(PROTOCOL_VERSION, _NACK, number)
        case PingRequest(number, target):
            return _REQUEST.pack(PROTOCOL_VERSION, _REQUESTED, number, target)
        case Gossip():
            return _PLAIN.pack(PROTOCOL_VERSION, _GOSSIP, 0)


def pack_news(news: News) -> bytes:
    match news:
        case Alive(member, incarnation, metadata):
            packed = pack_metadata(metadata)
            return _ALIVE.pack(Status.ALIVE, member, incarnation, len(packed)) + packed
        case Accusation(status, member, incarnation, accuser):
            return _ACCUSED.pack(status, member, incarnation, accuser)
        case Broadcast(identity, payload):
            return _BROADCAST.pack(_BROADCAST_KIND, identity, len(payload)) + payload


def unpack_datagram(data: bytes) -> tuple[Message, list[News]]:
    """Decode a datagram into its message and updates. Raises `Malformed`."""
    if not _PLAIN.size <= len(data) <= MAX_DATAGRAM_BYTES:
        raise Malformed(f"a datagram of {len(data)} bytes; they have {_PLAIN.size} to {MAX_DATAGRAM_BYTES}")
    version, kind, number = _PLAIN.unpack_from(data)
    _require_known(version)
    position = _PLAIN.size
    message: Message
    if kind == _PING:
        message = Ping(number)
    elif kind == _ACK:
        message = Ack(number)
    elif kind == _GOSSIP and number == 0:
        message = Gossip()
    elif kind == _NACK:
        message = Nack(number)
    elif kind == _REQUESTED and len(data) >= _REQUEST.size:
        message = PingRequest(number, data[position : _REQUEST.size])
        position = _REQUEST.size
    else:
        raise Malformed(f"no message of kind {kind} is like this one of {len(data)} bytes")
    return message, _unpack_news(data, position) if position < len(data) else []


def _unpack_news(data: bytes, position: int) -> list[News]:
    found: list[News] = []
    while position < len(data):
        kind = data[position]
        try:
            if kind == Status.ALIVE:
                size = _ALIVE.size + _ALIVE.unpack_from(data, position)[-1]
                found.append(_unpack_alive(_piece(data, position, size, _ALIVE.size + MAX_METADATA_BYTES)))
                position += size
            elif kind == _BROADCAST_KIND:
                _, identity, size = _BROADCAST.unpack_from(data, position)
                position += _BROADCAST.size
                found.append(Broadcast(identity, _piece(data, position, size, MAX_PAYLOAD_BYTES)))
                position += size
            elif kind < _BROADCAST_KIND:
                _, member, incarnation, accuser = _ACCUSED.unpack_from(data, position)
                found.append(Accusation(Status(kind), member, _counted(incarnation), accuser))
                position += _ACCUSED.size
            else:
                raise Malformed(f"unknown kind of update: {kind}")
        except struct.error:
            raise Malformed(f"a datagram is truncated after {len(data)} bytes, within its updates") from None
    return found


@functools.lru_cache(maxsize=2048)
def _unpack_alive(data: bytes) -> Alive:
    """Decode an `Alive` update. Results are cached, because the same update arrives from several nodes."""
    _, member, incarnation, _ = _ALIVE.unpack_from(data)
    return Alive(member, _counted(incarnation), unpack_metadata(data[_ALIVE.size :]))


def pack_state(beliefs: Iterable[Belief]) -> bytes:
    """Encode a membership state of at most `MAX_STATE_BYTES`, to be sent over a reliable stream."""
    parts: list[bytes] = []
    for belief in beliefs:
        packed = pack_metadata(belief.metadata)
        head = _BELIEF.pack(belief.status, belief.member, belief.incarnation, belief.gone_seconds, len(packed))
        parts += (head, packed)
    return _STATE.pack(PROTOCOL_VERSION, len(parts) // 2) + b"".join(parts)


def unpack_state(data: bytes) -> list[Belief]:
    """Decode a membership state. Raises `Malformed`."""
    if not _STATE.size <= len(data) <= MAX_STATE_BYTES:
        raise Malformed(f"a state of {len(data)} bytes; they have {_STATE.size} to {MAX_STATE_BYTES}")
    version, count = _STATE.unpack_from(data)
    _require_known(version)
    if count > MAX_MEMBERS:
        raise Malformed(f"a state of {count} members; a cluster has at most {MAX_MEMBERS}")
    found: list[Belief] = []
    position = _STATE.size
    for _ in range(count):
        try:
            status, member, incarnation, gone_seconds, size = _BELIEF.unpack_from(data, position)
        except struct.error:
            raise Malformed(f"a state ends after {len(data)} bytes and {len(found)} of {count} members") from None
        if status > Status.LEFT:
            raise Malformed(f"a member of status {status}; the highest is {int(Status.LEFT)}")
        position += _BELIEF.size
        metadata = unpack_metadata(_piece(data, position, size, MAX_METADATA_BYTES))
        found.append(Belief(member, Status(status), _counted(incarnation), gone_seconds, metadata))
        position += size
    if position != len(data):
        raise Malformed(f"{len(data) - position} bytes follow the last member of a state")
    return found


def _require_known(version: int) -> None:
    if version != PROTOCOL_VERSION:
        raise Malformed(f"unsupported gossip protocol {version}; this node supports {PROTOCOL_VERSION}: upgrade it")


def _piece(data: bytes, position: int, size: int, limit: int) -> bytes:
    if size > limit or position + size > len(data):
        raise Malformed(f"a piece of {size} bytes at {position}; {limit} are allowed and {len(data) - position} there")
    return data[position : position + size]


def _counted(incarnation: int) -> int:
    if incarnation > MAX_INCARNATION:
        raise Malformed(f"incarnation {incarnation} is beyond what any member reaches ({MAX_INCARNATION})")
    return incarnation


assert _ALIVE.size + MAX_METADATA_BYTES + _ACCUSED.size + _REQUEST.size <= MAX_DATAGRAM_BYTES
assert NODE_ID_BYTES == 16
