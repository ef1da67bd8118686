"""A least-recently-used cache that is bounded by the memory of its entries."""

from __future__ import annotations

import enum
import functools
import gc
import sys
import threading
from collections import OrderedDict
from collections.abc import Hashable
from dataclasses import dataclass
from types import BuiltinFunctionType, FunctionType, ModuleType, NoneType
from typing import Any, Final

_RECORD_BYTES: Final = 200
"""The memory that the cache itself needs for an entry or a shared part."""
_MEMBERSHIP_BYTES: Final = 100
_STATIC_TYPES: Final = (type, enum.Enum, ModuleType, FunctionType, BuiltinFunctionType, NoneType, bool)
_constants: Final[dict[int, object]] = {}


class SharedPart:
    """The base class of immutable objects that many cached values can contain. A cache counts each of them once."""

    __slots__ = ()


def register_constants(*values: object) -> None:
    """Declare that these objects exist for the life of the process, so that referring to them costs no memory."""
    _constants.update((id(value), value) for value in values)


@dataclass(slots=True)
class _Entry[V]:
    value: V
    size_bytes: int
    parts: tuple[object, ...]
    groups: tuple[str, ...]


class SizedCache[V]:
    """A thread-safe cache of immutable data. The newest entry is kept even if it alone exceeds the capacity.

    An entry can belong to groups, such as its tenant. Removing a group takes time only for its own entries.
    """

    def __init__(self, capacity_bytes: int) -> None:
        self.capacity_bytes = capacity_bytes
        self.size_bytes = 0
        self._entries: OrderedDict[Hashable, _Entry[V]] = OrderedDict()
        self._groups: dict[str, set[Hashable]] = {}
        self._parts: dict[int, tuple[int, int]] = {}
        """The number of entries that contain each shared part, and its size, by the part's `id`."""
        self._lock = threading.Lock()

    def get(self, key: Hashable) -> V | None:
        with self._lock:
            entry = self._entries.get(key)
            if entry is None:
                return None
            self._entries.move_to_end(key)
            return entry.value

    def put(self, key: Hashable, value: V, groups: tuple[str, ...] = ()) -> None:
        parts: list[object] = []
        size_bytes = _measure([key, value, groups], parts) + _RECORD_BYTES + _MEMBERSHIP_BYTES * len(groups)
        entry = _Entry(value, size_bytes + sys.getsizeof(parts), tuple(parts), groups)
        with self._lock:
            self._remove(key)
            self._add(key, entry)
            while self.size_bytes > self.capacity_bytes and len(self._entries) > 1:
                self._remove(next(iter(self._entries)))

    def remove(self, key: Hashable) -> None:
        with self._lock:
            self._remove(key)

    def remove_group(self, group: str) -> None:
        with self._lock:
            for key in list(self._groups.get(group, ())):
                self._remove(key)

    def _add(self, key: Hashable, entry: _Entry[V]) -> None:
        self._entries[key] = entry
        self.size_bytes += entry.size_bytes
        for group in entry.groups:
            self._groups.setdefault(group, set()).add(key)
        for part in entry.parts:
            references, size_bytes = self._parts.get(id(part)) or (0, _measure([part]) + _RECORD_BYTES)
            self._parts[id(part)] = references + 1, size_bytes
            if not references:
                self.size_bytes += size_bytes

    def _remove(self, key: Hashable) -> None:
        entry = self._entries.pop(key, None)
        if entry is None:
            return
        self.size_bytes -= entry.size_bytes
        for group in entry.groups:
            self._groups[group].remove(key)
            if not self._groups[group]:
                del self._groups[group]
        for part in entry.parts:
            references, size_bytes = self._parts.pop(id(part))
            if references > 1:
                self._parts[id(part)] = references - 1, size_bytes
            else:
                self.size_bytes -= size_bytes


def _measure(objects: list[Any], parts: list[object] | None = None) -> int:
    """Return the memory of the objects and all that they refer to. With `parts`, collect shared parts there instead."""
    size_bytes, seen = 0, set()
    while objects:
        counted = []
        for item in objects:
            if _is_static(item.__class__) or (address := id(item)) in seen or address in _constants:
                continue
            seen.add(address)
            if parts is not None and isinstance(item, SharedPart):
                parts.append(item)
            else:
                counted.append(item)
        size_bytes += sum(map(sys.getsizeof, counted))
        objects = gc.get_referents(*counted)
        # The garbage collector does not visit the keys of a dictionary if all of them are strings.
        objects += [key for item in counted if isinstance(item, dict) for key in item]
    return size_bytes


@functools.cache
def _is_static(kind: type) -> bool:
    return issubclass(kind, _STATIC_TYPES)


register_constants("", ())
