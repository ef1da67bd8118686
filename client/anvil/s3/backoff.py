"""Computes exponential backoff for both transports. The gRPC client imports it, so it must not need botocore."""

from __future__ import annotations

from typing import Final

_MAX_EXPONENT: Final = 64
"""The bound that prevents an overflow for an operation that is retried indefinitely."""


def backoff_seconds(retries: int, first_seconds: float, max_seconds: float) -> float:
    """Return `first_seconds`, doubled for each earlier retry and capped at `max_seconds`. The caller adds jitter."""
    return min(first_seconds * 2.0 ** min(retries, _MAX_EXPONENT), max_seconds)
