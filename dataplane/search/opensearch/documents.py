"""Defines the OpenSearch representation of the documents and queries of text indexes.

Anvil tokenizes the text as it does for PostgreSQL, so all scripts match in the same way. OpenSearch only splits at
spaces.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from dataplane.errors import InvalidArgument
from dataplane.search.model.compiled_query import CompiledQuery, CompiledTerm
from dataplane.search.model.lexemes import STEM_MARK
from dataplane.search.postgres.document_labels import labels_of

type Clause = dict[str, Any]

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND: Final = timedelta(microseconds=1)

MAX_PREFIX_CHARACTERS: Final = 19
"""The maximum length in characters of a prefix at the end of a phrase.

OpenSearch indexes no longer prefixes. It would expand one to only some of the matching words, and that selection would
leak information about documents that the caller may not read.
"""

MAX_OPEN_WORDS: Final = 400
"""The maximum total number of words in phrases that end with a prefix. Each uses one of OpenSearch's 1,024 clauses."""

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
                "index_prefixes": {"min_chars": 1, "max_chars": MAX_PREFIX_CHARACTERS},
            },
            "labels": {"type": "keyword"},
            "key": {"type": "keyword"},
            "written": {"type": "long"},
        },
    },
}
"""The settings and mappings of the OpenSearch index.

The similarity is BM25 for an average length of 500 words, without the inverse document frequency, which would leak
information about documents that the caller may not read. A separate query computes it, and it is passed as the boost.
"""


def label_of(index_id: int, generation: int) -> str:
    """Return the label, such as `§7.2`, that identifies the documents of one generation (build) of a text index.

    The label also prefixes their keys, so that a key range cannot include documents of another text index.
    """
    return next(labels_of(index_id, generation, ""))


def start_marker(index_id: int, generation: int) -> str:
    """Return the ID and label of the marker that shows that the generation was built in OpenSearch from its start."""
    return f"begun {label_of(index_id, generation)}"


def to_microseconds(written: datetime) -> int:
    return (written - _EPOCH) // _MICROSECOND


def from_microseconds(number: int) -> datetime:
    return _EPOCH + number * _MICROSECOND


def check_size(text: CompiledQuery) -> None:
    """Raise `InvalidArgument` for a query with more conditions than OpenSearch takes."""
    phrases = [_phrase(term) for term in (*text.terms, *text.excluded) if len(term.words) > 1 and term.words[-1].prefix]
    if sum(map(len, phrases)) > MAX_OPEN_WORDS:
        reason = f"phrases that end with * can have {MAX_OPEN_WORDS} words in all; shorten them, or leave the * out"
        raise InvalidArgument("text", f"{' '.join(phrases[0])[:32]}...", reason)


def clause_of(term: CompiledTerm, boost: float = 1.0) -> Clause:
    last = term.words[-1]
    if len(term.words) > 1:
        kind = "match_phrase_prefix" if last.prefix else "match_phrase"
        return {kind: {"words": {"query": " ".join(_phrase(term)), "boost": boost}}}
    spellings = dict.fromkeys([last.text, *term.stems, *(f"{STEM_MARK}{stem}" for stem in term.stems)])
    kind = "prefix" if last.prefix else "term"
    return any_clause([{kind: {"words": {"value": spelling, "boost": boost}}} for spelling in spellings])


def any_clause(clauses: list[Clause]) -> Clause:
    return clauses[0] if len(clauses) == 1 else {"bool": {"should": clauses, "minimum_should_match": 1}}


def _phrase(term: CompiledTerm) -> list[str]:
    phrase: list[str] = []
    for word in term.words:
        # The last bigram of a run is followed by its final character as a separate token.
        if word.offset > len(phrase):
            phrase.append(phrase[-1][-1])
        phrase.append(word.text[:MAX_PREFIX_CHARACTERS] if word.prefix else word.text)
    return phrase


def join_chunks(pieces: Iterable[bytes], most: int) -> Iterator[bytes]:
    """Concatenate pieces into chunks of at most `most` bytes. A larger piece forms its own chunk."""
    chunk: list[bytes] = []
    size = 0
    for piece in pieces:
        if chunk and size + len(piece) > most:
            yield b"".join(chunk)
            chunk, size = [], 0
        chunk.append(piece)
        size += len(piece)
    if chunk:
        yield b"".join(chunk)
