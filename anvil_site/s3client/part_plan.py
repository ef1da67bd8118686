"""How large objects are cut into parts. Pure."""

from __future__ import annotations

from typing import Final, NamedTuple

SMALL_BYTES: Final = 16 << 20
"""Up to here one request carries the whole object, and memory holds it."""
MOST_PARTS: Final = 10_000
LARGEST_OBJECT_BYTES: Final = MOST_PARTS * (5 << 30)
_STEP_BYTES: Final = 1 << 20


class Span(NamedTuple):
    number: int
    """From 1, as S3 counts parts."""
    start: int
    length: int

    @property
    def range(self) -> str:
        """As requests name it."""
        return f"bytes={self.start}-{self.start + self.length - 1}"


def part_bytes(size: int) -> int:
    """The same for the same size: who goes on with an upload cuts it as before."""
    least = -(-size // MOST_PARTS)
    return max(SMALL_BYTES, -(-least // _STEP_BYTES) * _STEP_BYTES)


def spans(size: int) -> list[Span]:
    step = part_bytes(size)
    return [Span(index + 1, start, min(step, size - start)) for index, start in enumerate(range(0, size, step))]
