"""Words of documents that no text has: they say where a document lies, so that a search narrows within the index. Pure.

§7.2  §7.2/reports  §7.2/reports/2026      the index, its generation, and the first folders of the key
§7.2!                                      the object itself has a say in who may read it
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from dataplane.indexes.lexemes import quoted
from dataplane.metadata.listings.key_ranges import KeyRange, Ranges

LABELLED_FOLDERS: Final = 3
"""So many levels."""
MAX_PLACES: Final = 64
"""Of a search. For more places fewer levels are told apart."""


FOREIGN: Final = "!"
"""Who may read it in the bucket may perhaps not read this one."""
WITH_ACL: Final = "+"
"""Others may perhaps read it too."""
LONG: Final = "*"
"""The document has passages."""


def labels_of(index_id: int, generation: int, key: str, marks: str = "") -> Iterator[str]:
    """`marks`: those of the marks above that hold."""
    label = f"§{index_id}.{generation}"
    yield label
    for mark in marks:
        yield f"{label}{mark}"
    for folder in key.split("/")[:-1][:LABELLED_FOLDERS]:
        label = f"{label}/{folder}"
        yield label


def places_query(index_id: int, generation: int, ranges: Ranges) -> str:
    """As a tsquery: the documents of the generation that may lie in the ranges."""
    for levels in range(LABELLED_FOLDERS, -1, -1):
        folders = {_folder_of(keys, levels) for keys in ranges}
        if len(folders) <= MAX_PLACES:
            break
    found = {[*labels_of(index_id, generation, folder)][-1] for folder in folders or {""}}
    return f"({' | '.join(map(quoted, sorted(found)))})"


def mark_query(index_id: int, generation: int, mark: str) -> str:
    return quoted(f"§{index_id}.{generation}{mark}")


def _folder_of(keys: KeyRange, levels: int) -> str:
    """The folder that all of them lie in, at most so deep."""
    folder = ""
    for name in keys.start.split("/")[:-1][:levels]:
        deeper = f"{folder}{name}/"
        if keys.stop > KeyRange.below(deeper).stop:
            break
        folder = deeper
    return folder
