"""Logs slow queries with their duration. Parameter values are omitted, because they contain users' names."""

from __future__ import annotations

import logging
from typing import Final

logger = logging.getLogger("dataplane.metadata.database.slow_queries")

_MAX_CHARACTERS: Final = 500


class SlowQueryThreshold:
    """The process-wide duration from which a query is logged as slow."""

    seconds = float("inf")


def set_slow_query_threshold(seconds: float) -> None:
    """Log queries that take at least `seconds`. A value of 0 disables the log."""
    SlowQueryThreshold.seconds = seconds or float("inf")


def log_slow_query(query: str | bytes, seconds: float) -> None:
    logger.warning("Slow database query", extra={"seconds": round(seconds, 3), "query": format_query(query)})


def format_query(query: str | bytes) -> str:
    text = query.decode(errors="replace") if isinstance(query, bytes) else query
    return " ".join(text.split())[:_MAX_CHARACTERS]
