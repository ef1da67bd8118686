"""Takes values from the bytes of one input: the first bytes choose, the rest is the text under test.

Everything about an input follows from its bytes alone, so that a corpus line is a whole test. Must not know targets.
"""

from __future__ import annotations

from collections.abc import Coroutine, Sequence
from typing import Any, TypeVar

Choice = TypeVar("Choice")


class Source:
    """Reads from the front; what is missing is zero."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self._position = 0

    def byte(self) -> int:
        value = self._data[self._position] if self._position < len(self._data) else 0
        self._position += 1
        return value

    def integer(self, count: int) -> int:
        """Of `count` bytes, big endian."""
        value = 0
        for _ in range(count):
            value = value << 8 | self.byte()
        return value

    def choose(self, values: Sequence[Choice]) -> Choice:
        return values[self.byte() % len(values)]

    def flag(self) -> bool:
        return bool(self.byte() & 1)

    def take(self, count: int) -> bytes:
        piece = self._data[self._position : self._position + count]
        self._position += count
        return piece

    def line(self) -> bytes:
        """Up to the next newline, which is dropped."""
        end = self._data.find(b"\n", self._position)
        end = len(self._data) if end < 0 else end
        piece = self._data[self._position : end]
        self._position = end + 1
        return piece

    def rest(self) -> bytes:
        piece = self._data[self._position :]
        self._position = len(self._data)
        return piece

    @property
    def left(self) -> int:
        return max(0, len(self._data) - self._position)


def cuts(data: bytes, choices: bytes) -> list[bytes]:
    """`data` in pieces whose sizes `choices` give (0 ends: the rest is one piece): how a network may deliver it."""
    pieces = []
    position = 0
    for size in choices:
        if not size or position >= len(data):
            break
        pieces.append(data[position : position + size])
        position += size
    return [*pieces, data[position:]] if position < len(data) or not pieces else pieces


def finished[Result](coroutine: Coroutine[Any, Any, Result]) -> Result:
    """The result of a coroutine whose input is in memory: it never waits."""
    try:
        coroutine.send(None)
    except StopIteration as stop:
        result: Result = stop.value
        return result
    raise AssertionError("input in memory made its reader wait")
