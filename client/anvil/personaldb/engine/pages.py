"""Finds the parts of a SQLite file that have not changed, by hashing its pages.

A table is a B-tree, and each leaf holds the rows of a range of rowids. If a leaf has the same bytes and the same range
as before, its rows are unchanged. The file format is described at https://www.sqlite.org/fileformat2.html.
"""

from __future__ import annotations

import hashlib
import struct
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from anvil.personaldb.format.changesets import Range

LOWEST: Final = -(1 << 63)
HIGHEST: Final = (1 << 63) - 1
_DIGEST_BYTES: Final = 16
_BLOCK_BYTES: Final = 1 << 20
_HEADER_BYTES: Final = 100
"""The size of the file header at the beginning of page 1."""
_INNER_TABLE: Final = 5
_INNER_INDEX: Final = 2


EVERYTHING: Final = Range(LOWEST, HIGHEST)


@dataclass(frozen=True, slots=True)
class Tree:
    """The pages of a table or an index."""

    leaves: Mapping[int, Range]
    """The rowid range of each leaf, by page number. Every leaf of an index has the range `EVERYTHING`."""
    inner: frozenset[int]


class Image:
    """A SQLite file that does not change while it is read. `read` takes an offset and a length."""

    def __init__(self, read: Callable[[int, int], bytes], size: int) -> None:
        self._read = read
        written = int.from_bytes(read(16, 2), "big")
        self._page_bytes = 1 << 16 if written == 1 else written
        self._pages = size // self._page_bytes

    def tree(self, root: int) -> Tree:
        """Return the tree at a root page. All leaves have the same depth, so only one of them has to be read."""
        level, inner = {root: EVERYTHING}, set[int]()
        while self._is_inner(next(iter(level))):
            inner.update(level)
            level = {child: keys for number, parent in level.items() for child, keys in self._below(number, parent)}
        return Tree(level, frozenset(inner))

    def digests(self, trees: Mapping[str, Tree]) -> Iterator[tuple[int, bytes]]:
        """Yield the number and digest of each page. The digest of a leaf also covers its tree and its range."""
        places = {
            number: (hashlib.blake2b(name.encode(), digest_size=16).digest(), struct.pack(">qq", *keys))
            for name, tree in trees.items()
            for number, keys in tree.leaves.items()
        }
        size = self._page_bytes
        step = max(_BLOCK_BYTES // size, 1)
        for start in range(0, self._pages, step):
            count = min(step, self._pages - start)
            block = memoryview(self._read(start * size, count * size))
            for place in range(count):
                number = start + place + 1
                name, keys = places.get(number) or (b"", struct.pack(">q", number))
                page = block[place * size : (place + 1) * size]
                yield number, hashlib.blake2b(page, digest_size=_DIGEST_BYTES, person=name, salt=keys).digest()

    def _page(self, number: int) -> bytes:
        return self._read((number - 1) * self._page_bytes, self._page_bytes)

    def _is_inner(self, number: int) -> bool:
        return self._page(number)[_start(number)] in (_INNER_TABLE, _INNER_INDEX)

    def _below(self, number: int, keys: Range) -> Iterator[tuple[int, Range]]:
        page, start = self._page(number), _start(number)
        cells = int.from_bytes(page[start + 3 : start + 5], "big")
        has_keys = page[start] == _INNER_TABLE
        first = keys.first
        for place in struct.unpack_from(f">{cells}H", page, start + 12):
            child = int.from_bytes(page[place : place + 4], "big")
            if has_keys:
                last = _number(page, place + 4)
                yield child, Range(first, last)
                first = last + 1
            else:
                yield child, EVERYTHING
        yield int.from_bytes(page[start + 8 : start + 12], "big"), Range(first, keys.last) if has_keys else EVERYTHING


def written(digests: Collection[bytes]) -> bytes:
    return b"".join(digests)


def read(digests: bytes) -> frozenset[bytes]:
    return frozenset(digests[place : place + _DIGEST_BYTES] for place in range(0, len(digests), _DIGEST_BYTES))


def joined(ranges: Collection[Range]) -> list[Range]:
    """Merge overlapping and adjacent ranges, and return them in order."""
    found: list[Range] = []
    for each in sorted(ranges):
        if found and each.first <= found[-1].last + 1:
            found[-1] = Range(found[-1].first, max(found[-1].last, each.last))
        else:
            found.append(each)
    return found


def _start(number: int) -> int:
    return _HEADER_BYTES if number == 1 else 0


def _number(page: bytes, place: int) -> int:
    """Decode a signed 64-bit varint."""
    found = 0
    for byte in page[place : place + 8]:
        found = found << 7 | byte & 0x7F
        if byte < 0x80:
            return found
    found = found << 8 | page[place + 8]
    return found - (1 << 64) if found > HIGHEST else found
