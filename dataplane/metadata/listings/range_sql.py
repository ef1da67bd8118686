"""Expresses sets of key ranges as SQL conditions."""

from __future__ import annotations

from typing import Any, Final

from dataplane.metadata.database.arrays import TextArray
from dataplane.metadata.listings.key_ranges import KeyRanges

IN_RANGES: Final = """
    EXISTS (
        SELECT FROM unnest(%(starts)s::text[], %(stops)s::text[]) AS r (start, stop) WHERE key >= start AND key < stop
    )
    """
"""The SQL condition that the column `key` is in one of the ranges given by `range_parameters`."""


def range_parameters(ranges: KeyRanges) -> dict[str, Any]:
    return {"starts": TextArray([each.start for each in ranges]), "stops": TextArray([each.stop for each in ranges])}
