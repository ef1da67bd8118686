"""The stored text from which the snippet of a hit is cut: a short document, or the best passage of a long one."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import NamedTuple

from dataplane.contracts.objects import ObjectVersion
from dataplane.metadata.database.arrays import TextArray, TimeArray
from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.database.tables import INDEX_DOCUMENT, INDEX_PASSAGE, statement
from dataplane.search.model.compiled_query import CompiledTerm, all_of, any_of
from dataplane.search.model.snippets import SNIPPET_CHARACTERS
from dataplane.search.model.text_cipher import TextCipher
from dataplane.search.postgres.index_rows import TextIndex
from dataplane.search.postgres.word_filter import OF_GENERATION, tsquery

_PASSAGES = f"""
    SELECT number, body FROM {INDEX_PASSAGE} p
    WHERE {OF_GENERATION} AND p.key = d.key AND p.written = d.written AND p.body IS NOT NULL
    """

_BEGINNING_CHARACTERS = 8 * SNIPPET_CHARACTERS
"""How much of a long text is used if no passage has a term, as when only the key matches."""

# Rows must have the hit's timestamp, because access was checked only for that version. A branch of the union runs only
# if the earlier ones found nothing.
EXCERPTS = statement(
    f"""
    SELECT d.key, coalesce(best.body, d.body), coalesce(best.number, 0), d.detail,
        best.body IS NULL AND d.passages > 0 AND %(has_passages)s::bool
    FROM unnest(%(keys)s::text[], %(written)s::timestamptz[]) AS hit (key, written)
    JOIN LATERAL (
        SELECT key, written, body, detail, passages FROM {INDEX_DOCUMENT}
        WHERE {OF_GENERATION} AND key = hit.key AND written = hit.written AND body IS NOT NULL LIMIT 1
    ) d ON true
    LEFT JOIN LATERAL (
        SELECT * FROM (
            ({_PASSAGES} AND ts_match_vq(words, {tsquery("all")}) ORDER BY number LIMIT 1)
            UNION ALL
            (
                {_PASSAGES} AND ts_match_vq(words, {tsquery("any")})
                ORDER BY ts_rank('{{0.1, 0.1, 0.1, 0.1}}'::float4[], words, {tsquery("any")}) DESC, number LIMIT 1
            )
        ) found
        WHERE d.passages > 0 AND %(has_passages)s::bool LIMIT 1
    ) best ON true
    """
)


class Excerpt(NamedTuple):
    body: str
    passage: int
    detail: str | None
    """What is missing from the indexed text of the document."""


async def read_excerpts(
    reads: DatabaseReader,
    index: TextIndex,
    hits: Sequence[ObjectVersion],
    terms: Sequence[CompiledTerm],
    cipher: TextCipher | None,
) -> dict[str, Excerpt]:
    """Return an excerpt for each hit that has text: the first passage with all terms, or else the best with some."""
    significant = [term for term in terms if not term.is_stop_word] or terms
    parameters = {
        "index_id": index.id,
        "generation": index.generation,
        "has_passages": index.format > 1,
        "keys": TextArray([hit.key for hit in hits]),
        "written": TimeArray([hit.last_modified for hit in hits]),
        "all": all_of(term.in_passages[0] for term in terms),
        "any": any_of(term.in_passages[0] for term in significant),
    }
    rows = await reads.read(EXCERPTS, parameters)

    def excerpts() -> dict[str, Excerpt]:
        found = {}
        for key, stored, passage, detail, is_beginning in rows:
            body = cipher.open(stored) if cipher else stored
            found[key] = Excerpt(body[:_BEGINNING_CHARACTERS] if is_beginning else body, passage, detail)
        return found

    return await asyncio.to_thread(excerpts)
