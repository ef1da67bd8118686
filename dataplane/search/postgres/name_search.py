"""Searches the current objects of a bucket by the words of their keys, without an index.

The database discards ASCII keys that lack the query's words. The rest are matched in Python, which implements the
folding rules.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from datetime import datetime
from typing import Any, Final, NamedTuple

from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.database.tables import OBJECT_VERSION, Statement, statement
from dataplane.metadata.listings.key_ranges import KeyRange
from dataplane.metadata.listings.keyspace import key_successor
from dataplane.search.model.definition import IndexDefinition
from dataplane.search.model.name_matching import fragments, matches, may_match
from dataplane.search.model.query_tree import QueryTree
from dataplane.search.postgres.object_search import RowSearch, ScanPage
from dataplane.telemetry.metrics import DATABASE_LIST

FOLDED_PER_OBJECT: Final = 32
SPLIT_PER_OBJECT: Final = 4
"""The number of key characters whose folding or splitting counts as examining one more object.

This bounds the CPU time of a search, however long the keys are.
"""
KEYS_PER_HIT: Final = 4
MIN_KEYS: Final = 1_000
"""The minimum row limit of a statement, which otherwise returns `KEYS_PER_HIT` keys for each requested hit."""


class _Candidate(NamedTuple):
    position: int
    """The number of keys examined up to and including this one."""
    key: str
    written: datetime
    is_possible: bool
    """Whether the key may match. False for a last key that only marks the start of the next stretch."""


class NameSearch:
    """Finds the objects of `rows` whose keys match `tree`, except the keys that `indexed` holds."""

    def __init__(
        self,
        reads: DatabaseReader,
        bucket_id: int,
        rows: RowSearch,
        tree: QueryTree,
        indexed: IndexDefinition | None = None,
    ) -> None:
        self._reads = reads
        self._rows = rows
        self._tree = tree
        self._fragments = fragments(tree)
        self._parameters: dict[str, Any] = {"bucket_id": bucket_id}
        # One pattern for each group. Folded words contain no character that has a meaning in a pattern.
        self._parameters["patterns"] = ["|".join(group) for group in self._fragments]
        self._condition = """(octet_length(key) > length(key) OR lower(key COLLATE "C") ~ ALL (%(patterns)s::text[]))"""
        if indexed is not None:
            self._parameters |= {"prefix": indexed.prefix, "suffix": indexed.suffix}
            self._condition += """
                AND NOT (starts_with(key, %(prefix)s::text) AND right(key, length(%(suffix)s::text)) = %(suffix)s::text)
            """

    async def stretch(self, keys: KeyRange, *, limit: int, most: int) -> ScanPage:
        """Return the objects that fit among the first `limit` matching names, at the cost of about `most` objects.

        Where a stretch ends depends only on the keys, which the caller may list. The filter is applied afterwards,
        because it could reveal something about objects that the caller may not read.
        """
        returned = max(MIN_KEYS, KEYS_PER_HIT * limit)
        parameters = {**self._parameters, "start": keys.start, "stop": keys.stop, "most": most, "limit": returned}
        rows = await self._reads.read(candidates_statement(self._condition), parameters, timed_as=DATABASE_LIST)
        if not rows:
            return ScanPage((), 0, None)
        candidates = [_Candidate(*row) for row in rows]
        matched, last, cost = await asyncio.to_thread(self._match, candidates, limit, most)
        versions = await self._rows.among(matched) if matched else {}
        is_end = last is candidates[-1] and len(candidates) < returned and last.position < most
        return ScanPage(
            tuple(versions[key] for key in matched if key in versions),
            cost,
            None if is_end else key_successor(last.key),
        )

    def _match(
        self, candidates: Sequence[_Candidate], limit: int, most: int
    ) -> tuple[dict[str, datetime], _Candidate, int]:
        """Return the matching keys with their times, the last candidate that was looked at, and the cost."""
        matched: dict[str, datetime] = {}
        extra = 0
        for candidate in candidates:
            if candidate.is_possible:
                extra += len(candidate.key) // FOLDED_PER_OBJECT
                if may_match(self._fragments, candidate.key):
                    extra += 1 + len(candidate.key) // SPLIT_PER_OBJECT
                    if matches(self._tree, candidate.key):
                        matched[candidate.key] = candidate.written
            if len(matched) >= limit or candidate.position + extra >= most:
                break
        return matched, candidate, candidate.position + extra


def candidates_statement(condition: str) -> Statement:
    return statement(
        f"""
        SELECT place, key, created, is_possible FROM (
            SELECT row_number() OVER () AS place, lead(key) OVER () IS NULL AS is_last, * FROM (
                SELECT key, created, {condition} AS is_possible FROM {OBJECT_VERSION}
                WHERE bucket_id = %(bucket_id)s::bigint AND is_current AND NOT delete_marker
                    AND key >= %(start)s::text AND key < %(stop)s::text
                ORDER BY key
                LIMIT %(most)s::bigint
            ) compared
        ) numbered
        WHERE is_possible OR is_last
        LIMIT %(limit)s::bigint
        """
    )
