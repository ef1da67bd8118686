"""Changes inputs at random: the search without coverage, for the suite's short run and where atheris has no wheel.

Same seed, same inputs. Must not know targets.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence

_INTERESTING = (
    b"\x00", b"\xff", b"\x7f", b"\r\n", b"\n", b"\r", b" ", b"\t", b"%", b"%00", b"%2e%2e", b"%2F", b"%c0%af", b"..",
    b"//", b"\\", b"-1", b"0", b"99999999999999999999", b"\xf0\x9f\x92\xa9", b"\xed\xa0\x80", b"\xc0\x80", b"&", b"=",
    b",", b";", b'"', b"'", b"<", b">", b"+", b"?", b"#", b":",
)  # fmt: skip


class Mutator:
    def __init__(self, seed: int | str, words: Sequence[bytes], pool: Sequence[bytes], max_bytes: int) -> None:
        self._random = random.Random(seed)
        self._words = [*words, *_INTERESTING]
        self._pool = list(pool) or [b""]
        self._max_bytes = max_bytes
        self._changes: tuple[Callable[[bytearray], bytearray], ...] = (
            self._flip, self._overwrite, self._insert_word, self._insert_word, self._replace_with_word, self._delete,
            self._repeat, self._splice, self._swap, self._truncate, self._number,
        )  # fmt: skip

    def next(self) -> bytes:
        """An input made of one of the pool by a few changes."""
        data = bytearray(self._random.choice(self._pool))
        for _ in range(1 << self._random.randrange(4)):
            data = self._random.choice(self._changes)(data)
        return bytes(data[: self._max_bytes])

    def _place(self, data: bytearray) -> int:
        return self._random.randrange(len(data) + 1)

    def _span(self, data: bytearray) -> slice:
        start = self._place(data)
        return slice(start, min(len(data), start + 1 + int(self._random.expovariate(1 / 8))))

    def _flip(self, data: bytearray) -> bytearray:
        if data:
            data[self._random.randrange(len(data))] ^= 1 << self._random.randrange(8)
        return data

    def _overwrite(self, data: bytearray) -> bytearray:
        span = self._span(data)
        data[span] = self._random.randbytes(span.stop - span.start)
        return data

    def _insert_word(self, data: bytearray) -> bytearray:
        place = self._place(data)
        data[place:place] = self._random.choice(self._words)
        return data

    def _replace_with_word(self, data: bytearray) -> bytearray:
        data[self._span(data)] = self._random.choice(self._words)
        return data

    def _delete(self, data: bytearray) -> bytearray:
        del data[self._span(data)]
        return data

    def _repeat(self, data: bytearray) -> bytearray:
        span = self._span(data)
        data[span.stop : span.stop] = data[span] * self._random.choice((1, 2, 7, 64, 500))
        return data

    def _splice(self, data: bytearray) -> bytearray:
        other = self._random.choice(self._pool)
        return bytearray(data[: self._place(data)] + other[self._random.randrange(len(other) + 1) :])

    def _swap(self, data: bytearray) -> bytearray:
        one, other = self._span(data), self._span(data)
        if one.stop <= other.start:
            data[one], data[other] = data[other], data[one]
        return data

    def _truncate(self, data: bytearray) -> bytearray:
        return data[: self._place(data)]

    def _number(self, data: bytearray) -> bytearray:
        """A run of digits becomes another number."""
        digits = [place for place, byte in enumerate(data) if 48 <= byte <= 57]
        if digits:
            place = self._random.choice(digits)
            end = place
            while end < len(data) and 48 <= data[end] <= 57:
                end += 1
            value = int(data[place:end].decode()[:18]) + self._random.choice((-1, 1, 255, 1 << 31, 1 << 63))
            data[place:end] = str(abs(value)).encode()
        return data
