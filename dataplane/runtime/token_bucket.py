"""A token bucket rate limiter. The caller passes in the time and does any waiting.

`take` can overdraw the bucket and returns the time until the debt is repaid, so a request may exceed the bucket's
capacity. `try_take` takes nothing if there are too few tokens. aiolimiter can do neither, and needs an event loop.
"""

from __future__ import annotations


class TokenBucket:
    """A token bucket that refills at `per_second` up to `capacity`, which defaults to one second's worth of tokens."""

    def __init__(self, per_second: float, now: float, *, capacity: float | None = None) -> None:
        self._check_rate(per_second)
        if capacity is not None and capacity < 0:
            raise ValueError(f"the capacity must be 0 or more, not {capacity}")
        self._per_second = per_second
        self._tokens = self._capacity = per_second if capacity is None else capacity
        self._refilled_at = now

    @property
    def per_second(self) -> float:
        return self._per_second

    def set_rate(self, per_second: float, now: float) -> None:
        """Change the rate from `now` onward, and scale the capacity with it. Any existing debt remains."""
        self._check_rate(per_second)
        self._refill(now)
        self._capacity = self._capacity / self._per_second * per_second
        self._per_second = per_second
        self._tokens = min(self._tokens, self._capacity)

    def take(self, tokens: float, now: float) -> float:
        """Take `tokens` and return the seconds to wait before using them. `now` must be monotonic."""
        if tokens < 0:
            raise ValueError(f"{tokens} tokens cannot be taken")
        self._refill(now)
        self._tokens -= tokens
        return max(0.0, -self._tokens / self._per_second)

    def try_take(self, tokens: float, now: float) -> bool:
        """Take `tokens` if enough are available, and return whether they were."""
        self._refill(now)
        if tokens > self._tokens:
            return False
        self._tokens -= tokens
        return True

    def credit(self, tokens: float) -> None:
        """Add `tokens`, even beyond the bucket's capacity."""
        self._tokens += tokens

    def _refill(self, now: float) -> None:
        if self._tokens < self._capacity:
            self._tokens = min(self._tokens + max(0.0, now - self._refilled_at) * self._per_second, self._capacity)
        self._refilled_at = max(self._refilled_at, now)

    @staticmethod
    def _check_rate(per_second: float) -> None:
        if per_second <= 0:
            raise ValueError(f"the rate must be more than 0, not {per_second}")
