"""What the doubles of the metadata give of a version where only some of it is wanted."""

from __future__ import annotations

from dataclasses import replace
from itertools import accumulate

from dataplane.contracts.objects import ObjectVersion
from dataplane.ports import Portion


def narrowed(version: ObjectVersion, wanted: Portion | None) -> ObjectVersion:
    """With the parts that `wanted` touches."""
    if wanted is None:
        return version
    placed = list(zip(accumulate((part.size for part in version.parts), initial=0), version.parts, strict=False))
    if isinstance(wanted, int):
        kept = [each for place, each in enumerate(placed, 1) if place == wanted]
    else:
        start, stop, _ = slice(*wanted).indices(version.size)
        kept = [(begin, part) for begin, part in placed if begin < stop and begin + part.size > start]
    return replace(version, parts=tuple(part for _, part in kept), parts_start=kept[0][0] if kept else 0)
