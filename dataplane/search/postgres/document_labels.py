"""Builds labels: synthetic words that record a document's location, so that the full-text index can filter by it.

§7.2  §7.2/reports  §7.2/reports/2026      the index, its generation, and the first folders of the key
§7.2!                                      the object itself affects who may read it
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from dataplane.metadata.listings.key_ranges import KeyRange, KeyRanges
from dataplane.search.model.lexemes import quoted

LABELED_FOLDERS: Final = 3
"""The number of folder levels that get a label."""
MAX_FOLDER_LABELS: Final = 64
"""The maximum number of folder labels in a search. If there are more, fewer levels are distinguished."""


FOREIGN: Final = "!"
"""The mark of an object with another owner, which readers of the bucket may be unable to read."""
WITH_ACL: Final = "+"
"""The mark of an object with an ACL, which may grant access to additional readers."""
LONG: Final = "*"
"""The mark of a document that has passages."""


def labels_of(index_id: int, generation: int, key: str, marks: str = "") -> Iterator[str]:
    """Yield the labels of a document. `marks` contains those of `FOREIGN`, `WITH_ACL` and `LONG` that apply."""
    label = f"§{index_id}.{generation}"
    yield label
    for mark in marks:
        yield f"{label}{mark}"
    for folder in key.split("/")[:-1][:LABELED_FOLDERS]:
        label = f"{label}/{folder}"
        yield label


def folders_query(index_id: int, generation: int, ranges: KeyRanges) -> str:
    """Return a tsquery for the documents of the generation whose keys may be in the ranges."""
    for levels in range(LABELED_FOLDERS, -1, -1):
        folders = {_folder_of(keys, levels) for keys in ranges}
        if len(folders) <= MAX_FOLDER_LABELS:
            break
    found = {[*labels_of(index_id, generation, folder)][-1] for folder in folders or {""}}
    return f"({' | '.join(map(quoted, sorted(found)))})"


def mark_query(index_id: int, generation: int, mark: str) -> str:
    return quoted(f"§{index_id}.{generation}{mark}")


def _folder_of(keys: KeyRange, levels: int) -> str:
    """Return the deepest folder, of at most `levels` levels, that contains the whole key range."""
    folder = ""
    for name in keys.start.split("/")[:-1][:levels]:
        deeper = f"{folder}{name}/"
        if keys.stop > KeyRange.below(deeper).stop:
            break
        folder = deeper
    return folder
