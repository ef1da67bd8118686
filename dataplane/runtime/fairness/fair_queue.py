"""A hierarchical round-robin queue: tenants take turns, then the apps of a tenant, then the flows of an app."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Container, Hashable, Sequence
from heapq import heapify, heappop, heappush
from typing import NamedTuple

from dataplane.runtime.fairness.requester import Flow


class Entry[Item](NamedTuple):
    rank: int
    serial: int
    flow: Flow
    item: Item


class FairQueue[Item]:
    """Orders waiting items. The cost of an operation does not depend on the number of flows."""

    __slots__ = ("_serial", "_size", "_sole", "_tenants")

    def __init__(self) -> None:
        self._tenants: OrderedDict[Hashable, OrderedDict[Hashable, OrderedDict[Hashable, list[Entry[Item]]]]]
        self._tenants = OrderedDict()
        self._sole: list[Entry[Item]] = []
        """The entries while all belong to one flow, which is the usual case. `_tenants` is then empty."""
        self._serial = self._size = 0

    def __len__(self) -> int:
        return self._size

    def count(self, flow: Flow) -> int:
        """Return the number of entries of one flow."""
        if self._sole:
            return self._size if self._sole[0].flow == flow else 0
        try:
            return len(self._tenants[flow[0]][flow[1]][flow[2]])
        except KeyError:
            return 0

    def push(self, flow: Flow, item: Item, rank: int = 0) -> Entry[Item]:
        """Add an item. Within its flow, it precedes all items of a higher rank."""
        self._serial += 1
        entry = Entry(rank, self._serial, flow, item)
        self._add(entry)
        return entry

    def peek(self) -> Entry[Item]:
        """Return the next entry of a non-empty queue."""
        if self._sole:
            return self._sole[0]
        apps = next(iter(self._tenants.values()))
        kinds = next(iter(apps.values()))
        return next(iter(kinds.values()))[0]

    def peek_except(self, skipped_apps: Container[tuple[Hashable, Hashable]]) -> Entry[Item] | None:
        """Return the next entry whose tenant and app are not among `skipped_apps`, or None."""
        if self._sole:
            return None if self._sole[0].flow[:2] in skipped_apps else self._sole[0]
        for tenant, apps in self._tenants.items():
            for app, kinds in apps.items():
                if (tenant, app) not in skipped_apps:
                    return next(iter(kinds.values()))[0]
        return None

    def pop(self, entry: Entry[Item] | None = None) -> Entry[Item]:
        """Remove the next entry, or one that was just peeked, and move its tenant, app and flow behind the others."""
        self._size -= 1
        if self._sole:
            return heappop(self._sole)
        entry = entry or self.peek()
        entries = self._move(entry.flow, last=True)
        heappop(entries)
        if not entries:
            self._forget(entry.flow)
        return entry

    def restore(self, entries: Sequence[Entry[Item]]) -> None:
        """Return entries that were popped in this order but not served, so that they keep their turns."""
        for entry in reversed(entries):
            self._add(entry)
            if self._tenants:
                self._move(entry.flow, last=False)

    def discard(self, entry: Entry[Item]) -> None:
        """Remove an entry if it is still queued."""
        tenant, app, kind = entry.flow
        try:
            entries = self._sole or self._tenants[tenant][app][kind]
            entries.remove(entry)
        except KeyError, ValueError:
            return
        heapify(entries)
        self._size -= 1
        if self._tenants and not entries:
            self._forget(entry.flow)

    def _add(self, entry: Entry[Item]) -> None:
        self._size += 1
        sole = self._sole
        if not self._tenants and (not sole or sole[0].flow == entry.flow):
            heappush(sole, entry)
            return
        for each in (*sole, entry):
            self._insert(each)
        sole.clear()

    def _insert(self, entry: Entry[Item]) -> None:
        tenant, app, kind = entry.flow
        if (apps := self._tenants.get(tenant)) is None:
            apps = self._tenants[tenant] = OrderedDict()
        if (kinds := apps.get(app)) is None:
            kinds = apps[app] = OrderedDict()
        heappush(kinds.setdefault(kind, []), entry)

    def _move(self, flow: Flow, *, last: bool) -> list[Entry[Item]]:
        tenant, app, kind = flow
        apps = self._tenants[tenant]
        kinds = apps[app]
        self._tenants.move_to_end(tenant, last)
        apps.move_to_end(app, last)
        kinds.move_to_end(kind, last)
        return kinds[kind]

    def _forget(self, flow: Flow) -> None:
        tenant, app, kind = flow
        apps = self._tenants[tenant]
        del apps[app][kind]
        if not apps[app]:
            del apps[app]
            if not apps:
                del self._tenants[tenant]
