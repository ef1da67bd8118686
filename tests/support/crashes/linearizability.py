"""Checks whether the history of a single register is linearizable.

A history is linearizable if each operation can take effect atomically between its invocation and its response (Herlihy
and Wing 1990). The search uses the just-in-time algorithm from Lowe, "Testing for linearizability" (2017), which
linearizes an operation only when a response requires it.

Three rules keep the search small with many clients and crashes. Read-only operations take effect as early as possible.
Operations without a response take effect only if that enables another operation. Of two paths to the same state, the
one that consumed fewer operations without a response is kept.
"""

from __future__ import annotations

import enum
import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

State = str | None
"""What the register holds; None: nothing."""


class Anything(enum.Enum):
    ANYTHING = "anything"


ANYTHING = Anything.ANYTHING


@dataclass(frozen=True, slots=True)
class Operation:
    """It took effect where the register held `found` and not `missed`, and left `wrote` there (ANYTHING: as it was).

    `ended` is infinite where no answer came: it may take effect at any time after `began`, or never.
    """

    began: float
    ended: float = math.inf
    found: State | Anything = ANYTHING
    missed: State | Anything = ANYTHING
    wrote: State | Anything = ANYTHING
    name: str = ""

    def may_follow(self, state: State) -> bool:
        return (self.found is ANYTHING or self.found == state) and (self.missed is ANYTHING or self.missed != state)


Way = tuple[State, frozenset[int]]
"""What the register holds, and which of the operations under way have taken effect."""
Ways = dict[Way, list[frozenset[int]]]
"""For each the fewest unanswered operations that can have led there: none of these sets contains another."""


@dataclass(frozen=True, slots=True)
class Contradiction:
    """The first answer that no order explains, and what the register can have held just before."""

    operation: Operation
    possible: frozenset[State]


def contradiction(history: Iterable[Operation], initial: State = None) -> Contradiction | None:
    """None: the history is linearizable."""
    operations = [each for each in history if each.ended < math.inf or each.wrote is not ANYTHING]
    return _Search(operations).run(initial)


class _Search:
    def __init__(self, operations: Sequence[Operation]) -> None:
        self._operations = operations
        self._lost = frozenset(place for place, each in enumerate(operations) if each.ended == math.inf)
        self._open: set[int] = set()
        self._choosy: set[int] = set()
        """Those of them that cannot follow just any state."""

    def run(self, initial: State) -> Contradiction | None:
        # What ends at the instant at which something else begins is taken for concurrent with it.
        instants = [(each.began, 0, place) for place, each in enumerate(self._operations)]
        instants += [(each.ended, 1, place) for place, each in enumerate(self._operations) if each.ended < math.inf]
        ways: Ways = {(initial, frozenset()): [frozenset()]}
        for _, ends, place in sorted(instants):
            if not ends:
                self._open.add(place)
                if self._is_choosy(place):
                    self._choosy.add(place)
                ways = self._settled(ways)
                continue
            before = ways
            ways = self._with_effect(before, place)
            if not ways:
                return Contradiction(self._operations[place], frozenset(state for state, _ in before))
            self._open.remove(place)
            self._choosy.discard(place)
        return None

    def _is_choosy(self, place: int) -> bool:
        operation = self._operations[place]
        return operation.found is not ANYTHING or operation.missed is not ANYTHING

    def _helps(self, place: int, state: State, spent: frozenset[int]) -> bool:
        """Whether something can happen after this one, and cannot in `state`."""
        after = self._operations[place].wrote
        assert after is not ANYTHING
        others = (self._operations[other] for other in self._choosy - spent if other != place)
        return any(other.may_follow(after) and not other.may_follow(state) for other in others)

    def _with_effect(self, ways: Ways, place: int) -> Ways:
        """All ways on from these on which the operation has taken effect, which is over now."""
        found: Ways = {}
        seen: Ways = {}
        todo = [(way, used) for way, sets in ways.items() for used in sets]
        while todo:
            (state, done), used = todo.pop()
            if place in done:
                _keep(found, (state, done - {place}), used)
                continue
            for each in self._open - done - used:
                operation = self._operations[each]
                if operation.wrote is ANYTHING or not operation.may_follow(state):
                    continue
                lost = each in self._lost
                if lost and not self._helps(each, state, done | used):
                    continue
                way = self._settle(operation.wrote, done if lost else done | {each})
                now_used = used | {each} if lost else used
                if _keep(seen, way, now_used):
                    todo.append((way, now_used))
        return found

    def _settled(self, ways: Ways) -> Ways:
        settled: Ways = {}
        for (state, done), sets in ways.items():
            for used in sets:
                _keep(settled, self._settle(state, done), used)
        return settled

    def _settle(self, state: State, done: frozenset[int]) -> Way:
        """Whatever changes nothing and may take effect now does so: it can be in nobody's way."""
        quiet = {
            place
            for place in self._choosy - done
            if self._operations[place].wrote is ANYTHING and self._operations[place].may_follow(state)
        }
        return state, done | quiet


def _keep(ways: Ways, way: Way, used: frozenset[int]) -> bool:
    """Whether this is better than what was known: no other set leads there with less."""
    sets = ways.setdefault(way, [])
    if any(known <= used for known in sets):
        return False
    sets[:] = [known for known in sets if not used <= known]
    sets.append(used)
    return True
