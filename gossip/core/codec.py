"""Encodes and decodes gossip datagrams and exchanged membership states.

A datagram has this layout, with sizes in bytes and big-endian numbers:

    version 1 | kind 1 | number 4 | target 16 (ping requests only) | updates to the end

Any deviation rejects the whole input with `MalformedGossipError`, because every legitimate sender uses this encoder.
Members list their protocol versions in their metadata, so that a newer version can be used once all of them support it.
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
    AliveUpdate,
    Broadcast,
    Gossip,
    GossipUpdate,
    MemberState,
    MemberStatus,
    Message,
    Nack,
    Ping,
    PingRequest,
)
from gossip.core.metadata import MAX_METADATA_BYTES, MalformedGossipError, pack_metadata, unpack_metadata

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
_PING, _PING_REQUEST, _ACK, _NACK, _GOSSIP = range(5)

_ALIVE = struct.Struct(">B16sQH")
_ACCUSATION = struct.Struct(">B16sQ16s")
_BROADCAST = struct.Struct(">B8sH")
_BROADCAST_KIND = 4
"""The update kind of a broadcast. It follows the `MemberStatus` values, which are the kinds of the other updates."""

_STATE = struct.Struct(">BH")
_MEMBER_STATE = struct.Struct(">B16sQIH")
MAX_STATE_BYTES = _STATE.size + MAX_MEMBERS * (_MEMBER_STATE.size + MAX_METADATA_BYTES)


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
            return _REQUEST.pack(PROTOCOL_VERSION, _PING_REQUEST, number, target)
        case Gossip():
            return _PLAIN.pack(PROTOCOL_VERSION, _GOSSIP, 0)


def pack_update(update: GossipUpdate) -> bytes:
    match update:
        case AliveUpdate(member, incarnation, metadata):
            packed = pack_metadata(metadata)
            return _ALIVE.pack(MemberStatus.ALIVE, member, incarnation, len(packed)) + packed
        case Accusation(status, member, incarnation, accuser):
            return _ACCUSATION.pack(status, member, incarnation, accuser)
        case Broadcast(identity, payload):
            return _BROADCAST.pack(_BROADCAST_KIND, identity, len(payload)) + payload


def unpack_datagram(data: bytes) -> tuple[Message, list[GossipUpdate]]:
    """Decode a datagram into its message and updates. Raises `MalformedGossipError`."""
    if not _PLAIN.size <= len(data) <= MAX_DATAGRAM_BYTES:
        raise MalformedGossipError(f"a datagram of {len(data)} bytes; they have {_PLAIN.size} to {MAX_DATAGRAM_BYTES}")
    version, kind, number = _PLAIN.unpack_from(data)
    _check_version(version)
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
    elif kind == _PING_REQUEST and len(data) >= _REQUEST.size:
        message = PingRequest(number, data[position : _REQUEST.size])
        position = _REQUEST.size
    else:
        raise MalformedGossipError(f"no message of kind {kind} is like this one of {len(data)} bytes")
    return message, _unpack_updates(data, position) if position < len(data) else []


def _unpack_updates(data: bytes, position: int) -> list[GossipUpdate]:
    found: list[GossipUpdate] = []
    while position < len(data):
        kind = data[position]
        try:
            if kind == MemberStatus.ALIVE:
                size = _ALIVE.size + _ALIVE.unpack_from(data, position)[-1]
                found.append(_unpack_alive(_slice(data, position, size, _ALIVE.size + MAX_METADATA_BYTES)))
                position += size
            elif kind == _BROADCAST_KIND:
                _, identity, size = _BROADCAST.unpack_from(data, position)
                position += _BROADCAST.size
                found.append(Broadcast(identity, _slice(data, position, size, MAX_PAYLOAD_BYTES)))
                position += size
            elif kind < _BROADCAST_KIND:
                _, member, incarnation, accuser = _ACCUSATION.unpack_from(data, position)
                found.append(Accusation(MemberStatus(kind), member, _check_incarnation(incarnation), accuser))
                position += _ACCUSATION.size
            else:
                raise MalformedGossipError(f"unknown kind of update: {kind}")
        except struct.error:
            raise MalformedGossipError(f"a datagram is truncated after {len(data)} bytes, within its updates") from None
    return found


@functools.lru_cache(maxsize=2048)
def _unpack_alive(data: bytes) -> AliveUpdate:
    """Decode an `AliveUpdate` update. Results are cached, because the same update arrives from several nodes."""
    _, member, incarnation, _ = _ALIVE.unpack_from(data)
    return AliveUpdate(member, _check_incarnation(incarnation), unpack_metadata(data[_ALIVE.size :]))


def pack_state(entries: Iterable[MemberState]) -> bytes:
    """Encode a membership state of at most `MAX_STATE_BYTES`, to be sent over a reliable stream."""
    parts: list[bytes] = []
    for entry in entries:
        packed = pack_metadata(entry.metadata)
        head = _MEMBER_STATE.pack(entry.status, entry.member, entry.incarnation, entry.gone_seconds, len(packed))
        parts += (head, packed)
    return _STATE.pack(PROTOCOL_VERSION, len(parts) // 2) + b"".join(parts)


def unpack_state(data: bytes) -> list[MemberState]:
    """Decode a membership state. Raises `MalformedGossipError`."""
    if not _STATE.size <= len(data) <= MAX_STATE_BYTES:
        raise MalformedGossipError(f"a state of {len(data)} bytes; they have {_STATE.size} to {MAX_STATE_BYTES}")
    version, count = _STATE.unpack_from(data)
    _check_version(version)
    if count > MAX_MEMBERS:
        raise MalformedGossipError(f"a state of {count} members; a cluster has at most {MAX_MEMBERS}")
    found: list[MemberState] = []
    position = _STATE.size
    for _ in range(count):
        try:
            status, member, incarnation, gone_seconds, size = _MEMBER_STATE.unpack_from(data, position)
        except struct.error:
            raise MalformedGossipError(
                f"a state ends after {len(data)} bytes and {len(found)} of {count} members"
            ) from None
        if status > MemberStatus.LEFT:
            raise MalformedGossipError(f"a member of status {status}; the highest is {int(MemberStatus.LEFT)}")
        position += _MEMBER_STATE.size
        metadata = unpack_metadata(_slice(data, position, size, MAX_METADATA_BYTES))
        found.append(MemberState(member, MemberStatus(status), _check_incarnation(incarnation), gone_seconds, metadata))
        position += size
    if position != len(data):
        raise MalformedGossipError(f"{len(data) - position} bytes follow the last member of a state")
    return found


def _check_version(version: int) -> None:
    if version != PROTOCOL_VERSION:
        raise MalformedGossipError(
            f"unsupported gossip protocol {version}; this node supports {PROTOCOL_VERSION}: upgrade it"
        )


def _slice(data: bytes, position: int, size: int, limit: int) -> bytes:
    if size > limit or position + size > len(data):
        raise MalformedGossipError(
            f"a piece of {size} bytes at {position}; {limit} are allowed and {len(data) - position} there"
        )
    return data[position : position + size]


def _check_incarnation(incarnation: int) -> int:
    if incarnation > MAX_INCARNATION:
        raise MalformedGossipError(f"incarnation {incarnation} is beyond what any member reaches ({MAX_INCARNATION})")
    return incarnation


assert _ALIVE.size + MAX_METADATA_BYTES + _ACCUSATION.size + _REQUEST.size <= MAX_DATAGRAM_BYTES
assert NODE_ID_BYTES == 16
