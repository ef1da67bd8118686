"""The process's cache of parsed policies and other configuration documents.

Entries are keyed by the document's text. They therefore need no invalidation, survive a failover of the database, and
serve all buckets and apps that have the same document.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any, Final, cast

from dataplane.runtime.sized_cache import SizedCache

PARSED_DOCUMENTS: Final[SizedCache[Any]] = SizedCache(4 << 20)
"""A worker sets the capacity according to its node's memory."""


def cached_parser[**P, R](parse: Callable[P, R]) -> Callable[P, R]:
    """Cache the immutable results of a pure function. Errors and None are not cached."""

    @functools.wraps(parse)
    def cached(*arguments: P.args, **options: P.kwargs) -> R:
        key = (parse, *arguments, *options.items())
        parsed: R | None = PARSED_DOCUMENTS.get(key)
        if parsed is None and (parsed := parse(*arguments, **options)) is not None:
            PARSED_DOCUMENTS.put(key, parsed)
        return cast("R", parsed)

    return cached
