"""HighwayHash-256, with which MinIO protects each block of a shard. https://arxiv.org/abs/1612.06257 defines it."""

from __future__ import annotations

import struct
from collections.abc import Sequence
from operator import itemgetter
from typing import Final

from anvil_cli.minio_volume.extension import NATIVE

DIGEST_BYTES: Final = 32
_KEY: Final = bytes.fromhex("4be734fa8e238acd263e83e6bb968552040f935da39f441497e09d1322de36a0")
"""The fixed key that MinIO uses."""
_MASK: Final = (1 << 64) - 1
_HALF: Final = (1 << 32) - 1
_LANES: Final = struct.Struct("<4Q")
_ZIPPER: Final = itemgetter(
    *(start + index for start in (0, 16) for index in (3, 12, 2, 5, 14, 1, 15, 0, 11, 4, 10, 13, 9, 6, 8, 7))
)


def shard_digest(data: bytes) -> bytes:
    return python_digest(data) if NATIVE is None else bytes(NATIVE.highway_hash(_KEY, data))


def python_digest(data: bytes) -> bytes:
    state, whole = _State(), len(data) & ~31
    for lanes in _LANES.iter_unpack(data[:whole]):
        state.absorb(lanes)
    if whole < len(data):
        state.absorb_rest(data[whole:])
    return state.finish()


class _State:
    def __init__(self) -> None:
        key = _LANES.unpack(_KEY)
        self._mul0 = [0xDBE6D5D5FE4CCE2F, 0xA4093822299F31D0, 0x13198A2E03707344, 0x243F6A8885A308D3]
        self._mul1 = [0x3BD39E10CB0EF593, 0xC0ACF169B5F18A8C, 0xBE5466CF34E90C6C, 0x452821E638D01377]
        self._v0 = [self._mul0[lane] ^ key[lane] for lane in range(4)]
        self._v1 = [self._mul1[lane] ^ _swap_halves(key[lane]) for lane in range(4)]

    def absorb(self, lanes: Sequence[int]) -> None:
        v0, v1, mul0, mul1 = self._v0, self._v1, self._mul0, self._mul1
        for lane in range(4):
            v1[lane] = (v1[lane] + mul0[lane] + lanes[lane]) & _MASK
            mul0[lane] ^= (v1[lane] & _HALF) * (v0[lane] >> 32)
            v0[lane] = (v0[lane] + mul1[lane]) & _MASK
            mul1[lane] ^= (v0[lane] & _HALF) * (v1[lane] >> 32)
        for target, source in ((v0, v1), (v1, v0)):
            for lane, value in enumerate(_LANES.unpack(bytes(_ZIPPER(_LANES.pack(*source))))):
                target[lane] = (target[lane] + value) & _MASK

    def absorb_rest(self, rest: bytes) -> None:
        size, whole = len(rest), len(rest) & ~3
        self._v0 = [(value + (size << 32) + size) & _MASK for value in self._v0]
        words = ((word << size | word >> 32 - size) & _HALF for word in struct.unpack("<8I", _LANES.pack(*self._v1)))
        self._v1 = list(_LANES.unpack(struct.pack("<8I", *words)))
        packet = bytearray(rest[:whole].ljust(32, b"\0"))
        if size >= 16:
            packet[28:] = rest[-4:]
        elif whole < size:
            packet[16:19] = rest[whole], rest[whole + (size - whole) // 2], rest[-1]
        self.absorb(_LANES.unpack(packet))

    def finish(self) -> bytes:
        for _ in range(10):
            self.absorb([_swap_halves(self._v0[lane]) for lane in (2, 3, 0, 1)])
        digest = b""
        for lane in (0, 2):
            low, high = _sum(self._v0, self._mul0, lane), _sum(self._v1, self._mul1, lane) & (1 << 126) - 1
            digest += (low ^ high << 1 ^ high << 2).to_bytes(16, "little")
        return digest


def _swap_halves(value: int) -> int:
    return (value << 32 | value >> 32) & _MASK


def _sum(first: list[int], second: list[int], lane: int) -> int:
    """Add two pairs of lanes separately, and return the result as one number."""
    return (first[lane] + second[lane]) & _MASK | ((first[lane + 1] + second[lane + 1]) & _MASK) << 64
