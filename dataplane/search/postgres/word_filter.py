"""Builds the SQL that decides whether a document matches a text query.

The tsvector of a short document has all word positions, so one tsquery is enough. The tsvector of a long document holds
only its vocabulary (its distinct words). That is enough to match single words, and selects the documents whose passages
(separately stored parts of the text) are then checked for phrases. If the vocabulary did not fit into the tsvector, all
terms are checked against the passages.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from dataplane.metadata.database.tables import INDEX_PASSAGE
from dataplane.search.model.compiled_query import CompiledQuery, CompiledTerm, any_of
from dataplane.search.postgres.document_labels import LONG, folders_query, mark_query
from dataplane.search.postgres.index_rows import TextIndex

OF_GENERATION: Final = "index_id = %(index_id)s::bigint AND generation = %(generation)s::bigint"


def tsquery(parameter: str) -> str:
    """Return SQL for a parameter as a tsquery. As a subquery it is parsed once, not for each row."""
    return f"(SELECT %({parameter})s::text::tsquery)"


OVERFLOW_KEYS: Final = f"SELECT DISTINCT key FROM {INDEX_PASSAGE} WHERE overflow @@ %(overflow)s::text::tsquery"
"""Selects the documents that have a required word outside of their vocabulary."""


class WordFilter:
    def __init__(self, index: TextIndex, query: CompiledQuery) -> None:
        self.candidates = query.exact
        """A tsquery for the vector of a document. Matches that are not among `OVERFLOW_KEYS` satisfy it."""
        self.condition = "true"
        """An SQL condition that a candidate `d` must also meet."""
        self.parameters = {"overflow": f"{folders_query(index.id, index.generation, ())} & {query.any_lexeme}"}
        if index.format == 1:
            return
        if any(term.is_positional for term in (*query.terms, *query.excluded)):
            absent = "".join(f" & !{term.anywhere}" for term in query.excluded if not term.is_positional)
            is_long = mark_query(index.id, index.generation, LONG)
            self.candidates = f"{query.anywhere}{absent} & ({is_long} | {query.exact})"
        clauses = [self._clause(group, "") for group in sorted(query.required, key=_is_positional, reverse=True)]
        for positional in (False, True):
            if excluded := [term for term in query.excluded if term.is_positional == positional]:
                clauses.append(self._clause(excluded, "NOT"))
        self.condition = f"CASE WHEN d.passages = 0 THEN true ELSE {' AND '.join(clauses)} END"

    def _clause(self, terms: Sequence[CompiledTerm], negation: str) -> str:
        """Return the condition that the passages have one of the terms."""
        pieces = [term.in_passages for term in terms]
        alternatives = [" AND ".join(map(self._in_a_passage, each)) for each in pieces if len(each) > 1]
        if whole := [each[0] for each in pieces if len(each) == 1]:
            alternatives.append(self._in_a_passage(any_of(whole)))
        found = f"{negation} ({' OR '.join(alternatives)})"
        return found if _is_positional(terms) else f"(NOT d.has_overflow OR {found})"

    def _in_a_passage(self, query: str) -> str:
        name = f"passage{len(self.parameters)}"
        self.parameters[name] = query
        # OFFSET keeps the planner from reading all passages of the index into a hash table.
        return f"""
            EXISTS (
                SELECT FROM {INDEX_PASSAGE} p
                WHERE {OF_GENERATION} AND p.key = d.key AND ts_match_vq(p.words, {tsquery(name)}) OFFSET 0
            )
            """


def _is_positional(terms: Sequence[CompiledTerm]) -> bool:
    return any(term.is_positional for term in terms)
