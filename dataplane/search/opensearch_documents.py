"""Documents and questions of text indexes as OpenSearch has them. Pure.

Words are made here, as for PostgreSQL, so any script is found in the same way: OpenSearch only splits them at spaces.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, Final, TypeAlias

from dataplane.errors import InvalidArgument
from dataplane.indexes.analysis_v1 import MAX_POSITION
from dataplane.metadata.indexes.document_labels import labels_of

Clause: TypeAlias = dict[str, Any]

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND: Final = timedelta(microseconds=1)

LONGEST_BEGINNING: Final = 19
"""Characters, at the end of a phrase. OpenSearch indexes no longer ones, and of words that it has to look for itself it
takes only some: which ones would tell of documents that the caller may not read."""

MOST_OPEN_WORDS: Final = 400
"""Of all phrases that end with a beginning. Each of them is one of the 1,024 conditions that OpenSearch takes."""
_GAP: Final = "_"
"""No word of a text."""

DEFINITION: Final = {
    "settings": {
        "index": {
            "analysis": {"analyzer": {"spaces": {"type": "custom", "tokenizer": "whitespace"}}},
            "similarity": {
                "own": {
                    "type": "scripted",
                    "script": {
                        "source": "return query.boost * 2.2 * doc.freq / (doc.freq + 0.3 + 0.9 * doc.length / 500.0);"
                    },
                }
            },
        }
    },
    "mappings": {
        "dynamic": "strict",
        "_source": {"excludes": ["words"]},
        "properties": {
            "words": {
                "type": "text",
                "analyzer": "spaces",
                "similarity": "own",
                "index_prefixes": {"min_chars": 1, "max_chars": LONGEST_BEGINNING},
            },
            "labels": {"type": "keyword"},
            "key": {"type": "keyword"},
            "written": {"type": "long"},
        },
    },
}
"""The similarity is BM25 for texts of 500 words on average, but for the rarity of words, which would tell of documents
that the caller may not read. That is learnt by a question of its own, and comes as the boost."""

_LEXEME: Final = re.compile(r"'([^']+)':([\d,]+)")
_TERM: Final = re.compile(r"(!?)\(('[^()]*)\)")
_WORD: Final = re.compile(r"(?:<(\d+)> )?'([^']+)'(:\*)?")


def label_of(index_id: int, generation: int) -> str:
    """Of all documents of the generation. Their keys begin with it, so a range of keys is one of a single index."""
    return next(labels_of(index_id, generation, ""))


def begun_mark(index_id: int, generation: int) -> str:
    """The id and label of a document that says: the generation was built here from its first document on."""
    return f"begun {label_of(index_id, generation)}"


def number_of(written: datetime) -> int:
    return (written - _EPOCH) // _MICROSECOND


def time_of(number: int) -> datetime:
    return _EPOCH + number * _MICROSECOND


def text_of_vector(vector: str) -> str:
    """The words of a tsvector in their order. Those that are not known to follow each other are kept apart."""
    placed = [(int(place), word) for word, places in _LEXEME.findall(vector) for place in places.split(",")]
    text: list[str] = []
    before = 0
    for place, word in sorted(placed):
        if place != before + 1 or place == MAX_POSITION:
            text.append(_GAP)
        text.append(word)
        before = place
    return " ".join(text)


def terms_of(condition: str) -> tuple[list[Clause], list[Clause]]:
    """What a `TextQuery` looks for, and what must not occur. Raises `InvalidArgument`."""
    found: tuple[list[Clause], list[Clause]] = ([], [])
    for unwanted, phrase in _TERM.findall(condition):
        found[bool(unwanted)].append(_clause(_WORD.findall(phrase)))
    phrases = [each.get("match_phrase_prefix") for each in (*found[0], *found[1])]
    text = " ".join(each["words"]["query"] for each in phrases if each)
    if text.count(" ") >= MOST_OPEN_WORDS:
        reason = f"phrases that end with * can have {MOST_OPEN_WORDS} words in all; shorten them, or leave the * out"
        raise InvalidArgument("text", f"{text[:32]}...", reason)
    return found


def _clause(words: Sequence[tuple[str, str, str]]) -> Clause:
    *_, (_, last, is_beginning) = words
    if len(words) == 1:
        return {"prefix" if is_beginning else "term": {"words": {"value": last}}}
    phrase: list[str] = []
    for distance, word, _ in words:
        if distance == "2":  # behind the last pair of a run its last character stands alone
            phrase.append(phrase[-1][-1])
        phrase.append(word)
    if is_beginning:
        phrase[-1] = last[:LONGEST_BEGINNING]
    return {"match_phrase_prefix" if is_beginning else "match_phrase": {"words": {"query": " ".join(phrase)}}}


def boosted(clause: Clause, boost: float) -> Clause:
    [(kind, fields)] = clause.items()
    return {kind: {name: {**options, "boost": boost} for name, options in fields.items()}}


def joined(pieces: Iterable[bytes], most: int) -> Iterator[bytes]:
    """As few as there can be of at most so many bytes, unless a single piece has more."""
    some: list[bytes] = []
    size = 0
    for piece in pieces:
        if some and size + len(piece) > most:
            yield b"".join(some)
            some, size = [], 0
        some.append(piece)
        size += len(piece)
    if some:
        yield b"".join(some)
