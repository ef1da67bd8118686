"""Decides who gets a pool's next connection.

Callers wait in fair order. Costly requests leave two connections free, one for batched lookups and one for commits.
An app that holds none may take one of those two, so that its short listing need not wait for another app's long ones.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from psycopg_pool import PoolTimeout, TooManyRequests

from dataplane.runtime.budget import SLOTS_PER_FREE_SLOT, ByteBudget
from dataplane.runtime.fairness.fair_queue import Entry, FairQueue
from dataplane.runtime.fairness.requester import NO_REQUESTER, Requester, current_requester

MAX_WAITING_TRANSACTIONS = 2048

type _Waiter = tuple[Requester, asyncio.Future[None]]
type _Queue = FairQueue[_Waiter]


class ConnectionSlots:
    """A semaphore with one slot for each connection. A slot's holder is a costly requester or `NO_REQUESTER`."""

    def __init__(self, size: int, max_waiting: int) -> None:
        self.waiting = 0
        self._free = size
        self._max_waiting = max_waiting
        self._costly_limit = max(1, size - 1)
        self._costly_share = min(self._costly_limit, max(2, size - 2))
        self._costly_holders: list[Requester] = []
        self._cheap: _Queue = FairQueue()
        self._costly: _Queue = FairQueue()
        self._is_costly_next = False

    def try_take(self) -> Requester | None:
        """Take a slot and return its holder, to be passed to `give`, or None if the caller has to `wait`."""
        requester = current_requester.get()
        if not self._free or (requester.is_costly and not self._admits_costly(requester)):
            return None
        holder = requester if requester.is_costly else NO_REQUESTER
        self._assign(holder)
        return holder

    async def wait(self, timeout_seconds: float) -> Requester:
        """Wait for a slot and return its holder. Raises `PoolTimeout` or `TooManyRequests`."""
        requester = current_requester.get()
        holder, queue = (requester, self._costly) if requester.is_costly else (NO_REQUESTER, self._cheap)
        if queue.count(requester.flow) >= SLOTS_PER_FREE_SLOT * (self._max_waiting - len(queue)):
            raise TooManyRequests(f"{len(queue)} callers are waiting for a connection")
        granted: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        entry = queue.push(requester.flow, (holder, granted))
        self.waiting += 1
        try:
            async with asyncio.timeout(timeout_seconds):
                await granted
        except BaseException as error:
            if granted.done() and not granted.cancelled():
                self.give(holder)
            else:
                queue.discard(entry)
            if isinstance(error, TimeoutError):
                raise PoolTimeout(f"no connection became free within {timeout_seconds:g} s") from None
            raise
        finally:
            self.waiting -= 1
        return holder

    def give(self, holder: Requester) -> None:
        self._free += 1
        if holder is not NO_REQUESTER:
            holder.connections -= 1
            self._costly_holders.remove(holder)
        while self.waiting and self._free and (entry := self._pop_next()):
            holder, granted = entry.item
            if not granted.done():
                self._assign(holder)
                granted.set_result(None)

    def _pop_next(self) -> Entry[_Waiter] | None:
        """Alternate between cheap and costly callers, so that neither kind starves. Skip apps that have their share."""
        holders = self._costly_holders
        if self._costly and (self._is_costly_next or not self._cheap) and len(holders) < self._costly_limit:
            served_apps = () if len(holders) < self._costly_share else {holder.flow[:2] for holder in holders}
            if entry := self._costly.peek_except(served_apps):
                return self._costly.pop(entry)
        return self._cheap.pop() if self._cheap else None

    def _admits_costly(self, requester: Requester) -> bool:
        holders, app = self._costly_holders, requester.flow[:2]
        if len(holders) < self._costly_share:
            return True
        return len(holders) < self._costly_limit and all(holder.flow[:2] != app for holder in holders)

    def _assign(self, holder: Requester) -> None:
        self._free -= 1
        self._is_costly_next = holder is NO_REQUESTER
        if holder is not NO_REQUESTER:
            holder.connections += 1
            self._costly_holders.append(holder)


class TransactionSlots:
    """Limits transactions, which may wait for locks, so that they cannot take all connections from batches.

    Costly requests have their own slots, because they can hold one for long while they wait for a connection.
    """

    def __init__(self, pool_size: int) -> None:
        self._cheap, self._costly = (
            ByteBudget("metadata transactions", max(1, count), max_waiting=MAX_WAITING_TRANSACTIONS)
            for count in (pool_size // 2, (pool_size - 1) // 2)
        )

    @asynccontextmanager
    async def hold(self) -> AsyncIterator[None]:
        """Wait for the caller's turn. Raises `Overloaded` if too many are waiting."""
        slots = self._costly if current_requester.get().is_costly else self._cheap
        taken = await slots.take(1)
        try:
            yield
        finally:
            slots.give(taken)
