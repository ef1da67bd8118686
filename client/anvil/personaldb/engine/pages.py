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

from anvil.personaldb.format.changesets import KeyRange

MIN_ROWID: Final = -(1 << 63)
MAX_ROWID: Final = (1 << 63) - 1
_DIGEST_BYTES: Final = 16
_BLOCK_BYTES: Final = 1 << 20
_HEADER_BYTES: Final = 100
"""The size of the file header at the beginning of page 1."""
_INNER_TABLE: Final = 5
_INNER_INDEX: Final = 2


ALL_ROWIDS: Final = KeyRange(MIN_ROWID, MAX_ROWID)


@dataclass(frozen=True, slots=True)
class BTreePages:
    """The pages of a table or an index."""

    leaves: Mapping[int, KeyRange]
    """The rowid range of each leaf, by page number. Every leaf of an index has the range `ALL_ROWIDS`."""
    inner: frozenset[int]


class DatabaseImage:
    """Reads the pages of a SQLite file through `read(offset, length)`. The file must not change meanwhile."""

    def __init__(self, read: Callable[[int, int], bytes], size: int) -> None:
        self._read = read
        size_field = int.from_bytes(read(16, 2), "big")
        self._page_bytes = 1 << 16 if size_field == 1 else size_field
        self._pages = size // self._page_bytes

    def tree(self, root: int) -> BTreePages:
        """Return the tree at a root page. All leaves have the same depth, so only one of them has to be read."""
        level, inner = {root: ALL_ROWIDS}, set[int]()
        while self._is_inner(next(iter(level))):
            inner.update(level)
            level = {child: keys for number, parent in level.items() for child, keys in self._children(number, parent)}
        return BTreePages(level, frozenset(inner))

    def digests(self, trees: Mapping[str, BTreePages]) -> Iterator[tuple[int, bytes]]:
        """Yield the number and digest of each page. The digest of a leaf also covers its tree and its range."""
        leaf_salts = {
            number: (hashlib.blake2b(name.encode(), digest_size=16).digest(), struct.pack(">qq", *keys))
            for name, tree in trees.items()
            for number, keys in tree.leaves.items()
        }
        size = self._page_bytes
        step = max(_BLOCK_BYTES // size, 1)
        for start in range(0, self._pages, step):
            count = min(step, self._pages - start)
            block = memoryview(self._read(start * size, count * size))
            for offset in range(count):
                number = start + offset + 1
                name, keys = leaf_salts.get(number) or (b"", struct.pack(">q", number))
                page = block[offset * size : (offset + 1) * size]
                yield number, hashlib.blake2b(page, digest_size=_DIGEST_BYTES, person=name, salt=keys).digest()

    def _page(self, number: int) -> bytes:
        return self._read((number - 1) * self._page_bytes, self._page_bytes)

    def _is_inner(self, number: int) -> bool:
        return self._page(number)[_header_offset(number)] in (_INNER_TABLE, _INNER_INDEX)

    def _children(self, number: int, keys: KeyRange) -> Iterator[tuple[int, KeyRange]]:
        page, start = self._page(number), _header_offset(number)
        cells = int.from_bytes(page[start + 3 : start + 5], "big")
        has_keys = page[start] == _INNER_TABLE
        first = keys.first
        for offset in struct.unpack_from(f">{cells}H", page, start + 12):
            child = int.from_bytes(page[offset : offset + 4], "big")
            if has_keys:
                last = _read_varint(page, offset + 4)
                yield child, KeyRange(first, last)
                first = last + 1
            else:
                yield child, ALL_ROWIDS
        yield (
            int.from_bytes(page[start + 8 : start + 12], "big"),
            KeyRange(first, keys.last) if has_keys else ALL_ROWIDS,
        )


def pack_digests(digests: Collection[bytes]) -> bytes:
    return b"".join(digests)


def unpack_digests(digests: bytes) -> frozenset[bytes]:
    return frozenset(digests[offset : offset + _DIGEST_BYTES] for offset in range(0, len(digests), _DIGEST_BYTES))


def merge_ranges(ranges: Collection[KeyRange]) -> list[KeyRange]:
    """Merge overlapping and adjacent ranges, and return them in order."""
    found: list[KeyRange] = []
    for each in sorted(ranges):
        if found and each.first <= found[-1].last + 1:
            found[-1] = KeyRange(found[-1].first, max(found[-1].last, each.last))
        else:
            found.append(each)
    return found


def _header_offset(number: int) -> int:
    return _HEADER_BYTES if number == 1 else 0


def _read_varint(page: bytes, offset: int) -> int:
    """Decode a signed 64-bit varint."""
    found = 0
    for byte in page[offset : offset + 8]:
        found = found << 7 | byte & 0x7F
        if byte < 0x80:
            return found
    found = found << 8 | page[offset + 8]
    return found - (1 << 64) if found > MAX_ROWID else found
