"""Computes the delays of an exponential backoff. The caller supplies any randomness and does the waiting.

The server and both transports of the client use it, so it must not need botocore.
"""

from __future__ import annotations

from dataclasses import dataclass

_MAX_EXPONENT = 64
"""The bound that prevents an overflow for an operation that has failed for years."""


@dataclass(frozen=True, slots=True)
class Backoff:
    """An exponential backoff that starts at `first_seconds`, grows by `factor` and is capped at `max_seconds`."""

    first_seconds: float = 1.0
    factor: float = 3.0
    max_seconds: float = 3600.0

    def delay_seconds(self, attempts: int, chance: float = 0.0) -> float:
        """Return the delay after attempt number `attempts`, counted from 1, has failed.

        The random value `chance` in [0, 1) shortens it by up to a quarter, so that operations that failed together do
        not retry together.
        """
        if attempts < 1 or not 0 <= chance < 1:
            raise ValueError(f"attempts must be at least 1 and chance within [0, 1), not {attempts} and {chance}")
        uncapped = self.first_seconds * self.factor ** min(attempts - 1, _MAX_EXPONENT)
        return min(uncapped, self.max_seconds) * (1 - chance / 4)

    def next_seconds(self, previous_seconds: float) -> float:
        """Return the delay that follows one of `previous_seconds`. Pass 0 to get the first delay."""
        return min(max(previous_seconds * self.factor, self.first_seconds), self.max_seconds)
