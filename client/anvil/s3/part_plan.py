"""Divides large objects into parts for transfer."""

from __future__ import annotations

from typing import Final, NamedTuple

SMALL_BYTES: Final = 16 << 20
"""The maximum size of an object that is held in memory and transferred in a single request."""
MAX_PARTS: Final = 10_000
MAX_OBJECT_BYTES: Final = MAX_PARTS * (5 << 30)
_STEP_BYTES: Final = 1 << 20


class PartRange(NamedTuple):
    number: int
    """The part number, starting at 1 as in S3."""
    start: int
    length: int

    @property
    def range(self) -> str:
        """The value of the Range header for this span."""
        return f"bytes={self.start}-{self.start + self.length - 1}"


def part_bytes(size: int) -> int:
    """Return the part size for an object. It depends only on `size`, so a resumed upload uses the same parts."""
    minimum = -(-size // MAX_PARTS)
    return max(SMALL_BYTES, -(-minimum // _STEP_BYTES) * _STEP_BYTES)


def plan_parts(size: int) -> list[PartRange]:
    step = part_bytes(size)
    return [PartRange(index + 1, start, min(step, size - start)) for index, start in enumerate(range(0, size, step))]
