"""What the words of a question weigh, and which documents they find."""

from __future__ import annotations

from itertools import combinations

import pytest

from dataplane.search.model.word_weights import at_least_two, group_by_weight, rarest_terms

TERMS = ["('the')", "('late')", "('refund')", "('of' <1> 'tax')"]
COUNTS = [480, 60, 3, 0]


def test_rare_words_weigh_more() -> None:
    groups = {group.query: group.weight for group in group_by_weight(TERMS, COUNTS, 500) if group.query}
    assert groups == {"('of' <1> 'tax')": 13.8, "('refund')": 4.8, "('late')": 2.1, "('the')": 0.35}


def test_words_of_which_nothing_is_known_weigh_the_same() -> None:
    assert [group.query for group in group_by_weight(TERMS, [0] * 4, 0) if group.query] == [" | ".join(TERMS)]


@pytest.mark.parametrize(
    ("share", "kept"), [(0.0, 1), (0.01, 2), (0.2, 3), (0.97, 4)], ids=["at least one", "few", "more", "all"]
)
def test_the_rarest_words_find_documents(share: float, kept: int) -> None:
    assert rarest_terms(TERMS, COUNTS, 500, share) == TERMS[::-1][:kept]


@pytest.mark.parametrize("count", [2, 3, 7])
def test_two_of_many_words(count: int) -> None:
    terms = [f"w{number}" for number in range(count)]
    query = at_least_two(terms).replace("|", "or").replace("&", "and")
    for having in range(count + 1):
        for found in combinations(terms, having):
            assert bool(eval(query, {term: term in found for term in terms})) == (having >= 2)
