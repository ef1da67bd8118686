"""Counts how often each value of the requested fields occurs among the hits of a search."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Any, Final

from dataplane.contracts.objects import ObjectVersion
from dataplane.search.model.object_fields import field_value

MAX_COUNTED: Final = 10_000
"""The maximum number of hits that are counted, across all pages."""
MAX_VALUES: Final = 100
"""The maximum number of values reported per field. The most frequent ones are chosen."""


def facets_document(hits: Sequence[ObjectVersion], names: Sequence[str], *, complete: bool) -> dict[str, Any]:
    """Return the `facets` member of a search response. `complete` is true if `hits` contains all hits."""
    counted = hits[:MAX_COUNTED]
    values = {}
    for name in names:
        counts = Counter(value for hit in counted if (value := field_value(hit, name)) is not None)
        values[name] = dict(sorted(counts.items(), key=lambda pair: (-pair[1], pair[0]))[:MAX_VALUES])
    return {"values": values, "counted": len(counted), "complete": complete and len(hits) <= MAX_COUNTED}
