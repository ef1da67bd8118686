"""Memory reservations that a transfer gives up while it waits for its client, or when its turn is over."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from time import monotonic
from typing import Any, Final

from dataplane.runtime.budget import ByteBudget

SLOW_SECONDS: Final = 1.0
"""The wait after which a client counts as slow. Its transfer is then suspended even if nobody needs the memory."""
FIRST_CHECK_SECONDS: Final = 0.02
CHECK_SECONDS: Final = 0.1
TURN_SECONDS: Final = 1.0
"""The time for which a transfer may keep its memory while others are waiting for some."""
IDLE_SHARE: Final = 7
"""Waiting transfers that are expensive to suspend may keep 1/`IDLE_SHARE` of the budget in total."""

type Suspend = Callable[[], Coroutine[Any, Any, None]]
"""Frees a transfer's buffers and releases its reservation, if it can."""


class TransferBudget(ByteBudget):
    """A budget with the state that its transfers share."""

    suspended = 0
    """The number of transfers that have been suspended and still wait for their clients."""
    pinned_bytes = 0
    """The reservations of downloads whose connection may be holding a whole piece."""
    unspooled_bytes = 0
    """The reservations of slow uploads that could not be spooled."""

    @property
    def idle_bytes(self) -> int:
        return self.total_bytes // IDLE_SHARE


class TransferMemory:
    """The reservation of one request. It is created with `size` bytes that were already taken from the budget."""

    def __init__(self, budget: TransferBudget, size: int) -> None:
        self.budget = budget
        self.size = size
        self.is_held = True
        self.has_slow_client = False
        self.on_change: Callable[[bool], None] | None = None
        """A callback that receives `is_held` when the reservation is released or resumed."""
        self._held_since = self._waiting_since = monotonic()
        self._timer: asyncio.TimerHandle | None = None
        self._suspending: asyncio.Task[None] | None = None

    @property
    def is_turn_over(self) -> bool:
        return self.is_held and self.budget.waiting > 0 and monotonic() - self._held_since >= TURN_SECONDS

    def release(self) -> None:
        if self.is_held:
            self._set_held(False)
            self.budget.give(self.size)

    async def resume(self, *, is_urgent: bool = False) -> None:
        """Wait for the memory if it was released. A transfer that has begun is never rejected."""
        if not self.is_held:
            await self.budget.take_again(self.size, is_urgent=is_urgent)
            self._held_since = monotonic()
            self._set_held(True)

    def _set_held(self, is_held: bool) -> None:
        self.is_held = is_held
        if self.on_change is not None:
            self.on_change(is_held)

    def begin_wait(self, suspend: Suspend, *, has_cost: bool) -> None:
        """Note that the transfer waits for its client. If that lasts, `suspend` runs in another task.

        `has_cost` means that suspending causes additional writes or paid requests.
        """
        self._waiting_since = monotonic()
        delay_seconds = CHECK_SECONDS if has_cost and not self.has_slow_client else FIRST_CHECK_SECONDS
        self._timer = asyncio.get_running_loop().call_later(delay_seconds, self._check, suspend, has_cost)

    def _check(self, suspend: Suspend, has_cost: bool) -> None:
        budget, loop = self.budget, asyncio.get_running_loop()
        is_slow = self.has_slow_client or monotonic() - self._waiting_since >= SLOW_SECONDS
        is_tolerated = has_cost and self.is_held and budget.used_bytes <= budget.idle_bytes
        if budget.waiting or (is_slow and not is_tolerated):
            budget.suspended += 1
            self._suspending = loop.create_task(suspend())
        else:
            self._timer = loop.call_later(CHECK_SECONDS, self._check, suspend, has_cost)

    async def end_wait(self) -> None:
        """End the wait, if there is one. When this returns, `suspend` is not running and will not be started."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
            if (waited_seconds := monotonic() - self._waiting_since) >= FIRST_CHECK_SECONDS:
                self.has_slow_client = waited_seconds >= SLOW_SECONDS
            self.budget.suspended -= self._suspending is not None
        if (task := self._suspending) is not None:
            if not task.done():
                await asyncio.wait([task])
            self._suspending = None
            task.result()
