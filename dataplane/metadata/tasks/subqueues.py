"""Divides the tasks of a kind into subqueues, one for each bucket or webhook, and decides whose turn it is.

An index derives the subqueue from the payload, so the tasks that triggers and older nodes enqueue take turns too.
Tasks whose payload names neither a bucket nor a webhook share one subqueue.
"""

from __future__ import annotations

from collections import Counter, OrderedDict
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from typing import Final, NamedTuple

UNBATCHED: Final = "unbatched"
"""The payload field that keeps a task out of batches. Such tasks form a second subqueue of their bucket."""

SUBQUEUE: Final = f"""((
    coalesce(
        'bucket/' || coalesce(payload ->> 'bucket', payload ->> 'bucket_id'), 'webhook/' || (payload ->> 'webhook'), ''
    ) || CASE WHEN payload ? '{UNBATCHED}' THEN '/{UNBATCHED}' ELSE '' END
) COLLATE "C")"""
"""The SQL for the name of a task's subqueue. It must equal the expression in the index `task_by_subqueue`."""
LIVE: Final = "dead::int = 0 AND dead::int >= 0"
"""The condition for live tasks that matches `task_by_subqueue` and no other index, whatever the statistics say."""
LIVE_OR_DEAD: Final = "dead::int IN (0, 1) AND dead::int >= 0"


class Subject(NamedTuple):
    """The bucket or webhook that a subqueue belongs to."""

    type: str
    id: int

    @property
    def subqueues(self) -> tuple[str, str]:
        return f"{self.type}/{self.id}", f"{self.type}/{self.id}/{UNBATCHED}"


TenantLookup = Callable[[Collection[Subject]], Awaitable[Mapping[Subject, int]]]
"""Returns the tenant ID of each subject that still exists."""


def subject_of(subqueue: str) -> Subject | None:
    parts = subqueue.split("/")
    return Subject(parts[0], int(parts[1])) if len(parts) > 1 and parts[1].isdecimal() else None


class RoundRobin:
    """Chooses a tenant, and then one of its subqueues.

    At both levels, the one with the fewest running tasks goes first, so that slow tasks cannot occupy every slot.
    Equals take turns.
    """

    def __init__(self) -> None:
        self._by_tenant: OrderedDict[int, OrderedDict[str, None]] = OrderedDict()
        self._tenants: Mapping[str, int] = {}
        self._last: str | None = None

    def update(self, ready: Collection[str], tenants: Mapping[str, int]) -> None:
        """Set the subqueues that have due tasks. Those that are not in `tenants` count as one tenant."""
        self._tenants = tenants
        known = [name for names in self._by_tenant.values() for name in names if name in ready]
        self._by_tenant = OrderedDict()
        for name in (*known, *ready):
            self._by_tenant.setdefault(self._tenant(name), OrderedDict())[name] = None
        if self._last is not None and self._last in ready:
            self._move_to_end(self._last)

    def remove(self, name: str) -> None:
        names = self._by_tenant[self._tenant(name)]
        del names[name]
        if not names:
            del self._by_tenant[self._tenant(name)]

    def take(self, count: int, running: Iterable[str]) -> Counter[str]:
        """Distribute `count` turns among the subqueues. `running` has the subqueue of each running task."""
        by_subqueue = Counter(running)
        by_tenant = Counter(map(self._tenant, by_subqueue.elements()))
        turns: Counter[str] = Counter()
        for _ in range(count):
            tenant = _least_busy(self._by_tenant, by_tenant)
            self._last = name = _least_busy(self._by_tenant[tenant], by_subqueue)
            self._move_to_end(name)
            by_tenant[tenant] += 1
            by_subqueue[name] += 1
            turns[name] += 1
        return turns

    def _tenant(self, name: str) -> int:
        return self._tenants.get(name, 0)

    def _move_to_end(self, name: str) -> None:
        self._by_tenant.move_to_end(self._tenant(name))
        self._by_tenant[self._tenant(name)].move_to_end(name)


def _least_busy[Member](members: Collection[Member], running: Counter[Member]) -> Member:
    for member in members:
        if not running[member]:
            return member
    return min(members, key=running.__getitem__)
