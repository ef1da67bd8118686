"""The filter language: what is understood, and what a mistake is answered with."""

from __future__ import annotations

from typing import Any

import pytest

from dataplane.errors import InvalidArgument
from dataplane.search.model.filters import AllOf, AnyOf, FieldCondition, FilterOperator, fields_of, parse_filter


def test_a_value_alone_means_equal() -> None:
    assert parse_filter({"genre": "documentary"}) == FieldCondition("genre", FilterOperator.EQ, ("documentary",))
    assert parse_filter({"genre": {"$eq": "documentary"}}) == parse_filter({"genre": "documentary"})


def test_groups() -> None:
    found = parse_filter(
        {
            "$or": [{"year": {"$gte": 2020, "$lt": 2023}}, {"$and": [{"genre": {"$in": ["drama", 7, True]}}]}],
            "title": {"$exists": True},
        }
    )
    years = AllOf(
        (FieldCondition("year", FilterOperator.GTE, (2020,)), FieldCondition("year", FilterOperator.LT, (2023,)))
    )
    genres = AllOf((FieldCondition("genre", FilterOperator.IN, ("drama", 7, True)),))
    assert found == AllOf((AnyOf((years, genres)), FieldCondition("title", FilterOperator.EXISTS, (True,))))
    assert fields_of(found) == {"year", "genre", "title"}


@pytest.mark.parametrize(
    ("document", "place", "reason"),
    [
        ([], "filter", "must be an object"),
        ({"size": {"$gt": True}}, "filter.size.$gt", "a number or a text"),
        ({"size": {"$gt": [1]}}, "filter.size.$gt", "a text, a number, true or false"),
        ({"size": {"$gt": float("nan")}}, "filter.size.$gt", "a text, a number, true or false"),
        ({"size": {"$gt": 10**400}}, "filter.size.$gt", "a text, a number, true or false"),
        ({"size": {"$above": 1}}, "filter.size", "the operators are $eq, $ne"),
        ({"size": {}}, "filter.size", "say what it is compared with"),
        ({"$gt": 1}, "filter", "$gt belongs below a field"),
        ({"$not": {"a": 1}}, "filter", "$and or $or"),
        ({"$or": []}, "filter.$or", "at least one filter"),
        ({"$or": [{"a": "b"}, {"c": {"$in": []}}]}, "filter.$or[1].c.$in", "a list of 1 to 256 values"),
        ({"a": {"$exists": "yes"}}, "filter.a.$exists", "true or false"),
        ({"a": {"$startsWith": 1}}, "filter.a.$startsWith", "must be a text"),
        ({"a": "x" * 3000}, "filter.a", "2048 characters"),
        ({"a": "\0"}, "filter.a", "characters that no stored text has"),
        ({"a": "\ud800"}, "filter.a", "characters that no stored text has"),
        ({"": "x"}, "filter.", "1 to 256 characters"),
        ({"a": {"$in": [None]}}, "filter.a.$in[0]", "a text, a number, true or false"),
    ],
)
def test_mistakes_are_named_with_their_place(document: Any, place: str, reason: str) -> None:
    with pytest.raises(InvalidArgument) as caught:
        parse_filter(document)
    assert caught.value.name == place
    assert reason in caught.value.reason


def test_a_filter_has_its_bounds() -> None:
    with pytest.raises(InvalidArgument, match="at most 64"):
        parse_filter({"$or": [{"a": str(number)} for number in range(65)]})
    deep: Any = {"a": "b"}
    for _ in range(9):
        deep = {"$and": [deep]}
    with pytest.raises(InvalidArgument, match="nested 8 deep"):
        parse_filter(deep)
