"""A token bucket rate limiter. The caller passes in the time and does any waiting.

`take` can overdraw the bucket and returns the time until the debt is repaid, so a request may exceed the bucket's
capacity. `try_take` takes nothing if there are too few tokens.
"""

from __future__ import annotations


class TokenBucket:
    """A token bucket that refills at `per_second` and holds at most `burst_seconds` worth of tokens."""

    def __init__(self, per_second: float, now: float, *, burst_seconds: float = 1.0) -> None:
        self._check_rate(per_second)
        if burst_seconds < 0:
            raise ValueError(f"{burst_seconds} s of saved tokens make no sense; 0 or more do")
        self._per_second = per_second
        self._burst_seconds = burst_seconds
        self._tokens = self._capacity = per_second * burst_seconds
        self._refilled_at = now

    @classmethod
    def with_capacity(cls, capacity: float, per_second: float, now: float) -> TokenBucket:
        """Return a full bucket that holds exactly `capacity` tokens."""
        cls._check_rate(per_second)
        bucket = cls(per_second, now, burst_seconds=capacity / per_second)
        bucket._tokens = bucket._capacity = capacity  # The division may have rounded down.
        return bucket

    @property
    def per_second(self) -> float:
        return self._per_second

    def set_rate(self, per_second: float, now: float) -> None:
        """Change the rate from `now` onward. Any existing debt remains."""
        self._check_rate(per_second)
        self._refill(now)
        self._per_second = per_second
        self._capacity = per_second * self._burst_seconds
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
            raise ValueError(f"a rate of {per_second} a second never ends; it must be more than 0")
