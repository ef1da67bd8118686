"""Builds the SQL for all listings with a delimiter, as a recursive skip scan over an index on the key.

Each entry, a row or a common prefix, costs one or two index probes, regardless of how many keys it covers. A whole page
is one statement.
"""

from __future__ import annotations

from typing import Any

from dataplane.metadata.listings.keyspace import BEYOND_ANY_KEY, delimiter_end, page_start, prefix_end


def first_row_query(start: str, *, listed: str, relation: str, condition: str, order: str = "key") -> str:
    """Return the query for the first row whose key is `start` or greater."""
    return f"""
        SELECT {listed} FROM {relation}
        WHERE {condition} AND key >= {start} AND key < %(stop)s::text
        ORDER BY {order}
        LIMIT 1
        """


def _entry(row: str, listed: str) -> str:
    """Add two columns to the query `row`.

    `rolled` is the length of the key's common prefix, or 0 if it has none. `next` is the key at which the scan resumes.
    """
    return f"""
        SELECT {listed}, rolled,
            CASE WHEN rolled > 0
                THEN left(key, rolled - %(delimiter_length)s::integer) || %(beyond_delimiter)s::text
                ELSE key || chr(1)
            END COLLATE "C" AS next
        FROM (
            SELECT {listed}, coalesce(nullif(
                    strpos(substr(key, %(prefix_length)s::integer + 1), %(delimiter)s::text), 0
                ) + %(prefix_length)s::integer + %(delimiter_length)s::integer - 1, 0) AS rolled
            FROM ({row}) found
        ) measured
        """


def skip_scan_query(*, listed: str, relation: str, condition: str, order: str = "key", sibling: str = "") -> str:
    """Return the query for the entries of a listing page, in order.

    It selects the columns in `listed`, and `rolled`, the length of the entry's common prefix or 0. For relations with
    several rows per key, `sibling` is the query for the next row with the same key as the previous entry, whose SQL
    alias is `walk`.
    """

    def from_start(start: str) -> str:
        return first_row_query(start, listed=listed, relation=relation, condition=condition, order=order)

    step = from_start("walk.next")
    if sibling:
        step = f"""
            SELECT {listed} FROM (
                SELECT 0 AS turn, s.* FROM ({sibling}) s
                UNION ALL
                SELECT 1 AS turn, f.* FROM ({step}) f
            ) candidate
            ORDER BY turn
            LIMIT 1
            """
    return f"""
        WITH RECURSIVE walk AS (
            SELECT 1 AS place, e.* FROM ({_entry(from_start("%(start)s::text"), listed)}) e
            UNION ALL
            SELECT walk.place + 1, e.* FROM walk CROSS JOIN LATERAL ({_entry(step, listed)}) e
            WHERE walk.place < %(limit)s::bigint
        )
        SELECT {listed}, rolled FROM walk ORDER BY place
        """


def skip_scan_parameters(prefix: str, delimiter: str, marker: str) -> dict[str, Any]:
    """Return the parameters of `skip_scan_query` and `first_row_query` for the page after `marker`."""
    return {
        "start": page_start(prefix, delimiter, marker),
        "stop": prefix_end(prefix) or BEYOND_ANY_KEY,
        "prefix_length": len(prefix),
        "delimiter": delimiter,
        "delimiter_length": len(delimiter),
        "beyond_delimiter": delimiter_end(delimiter) if delimiter else "",
    }
