"""The page of the filters that searches of objects and of vectors share."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from dataplane.search.model.filters import MAX_CONDITIONS, MAX_DEPTH, MAX_VALUES, FilterOperator
from docs.generator.markdown import code, page, table

MEANINGS: Final[Mapping[FilterOperator, str]] = {
    FilterOperator.EQ: 'is equal; `{"team": "blue"}` is the short form',
    FilterOperator.NE: "is another, or there is none",
    FilterOperator.GT: "is greater: as a number than a number, as text than a text",
    FilterOperator.GTE: "is greater or equal",
    FilterOperator.LT: "is less",
    FilterOperator.LTE: "is less or equal",
    FilterOperator.IN: f"is in a list of up to {MAX_VALUES}",
    FilterOperator.NIN: "is in none of a list",
    FilterOperator.EXISTS: "is there (`true`) or not (`false`)",
    FilterOperator.STARTS_WITH: "begins with a text",
}
FIELDS: Final = (
    (
        "`key`, `size`, `modified`, `etag`, `content_type`, `storage_class`",
        "of the object. Dates are `2026-01-31` or `2026-01-31T12:00:00Z`",
    ),
    ("`tag:NAME`", "a tag"),
    ("`x-amz-meta-NAME`", "user metadata"),
    ("any other name", "the tag of this name, or else the metadata"),
)


def filters_page() -> str:
    return page(
        "Search filters",
        "For [searches of objects](../extensions/search.md) and [of vectors](../extensions/vectors.md): "
        '`{"team": "blue", "size": {"$gt": 1024}}`',
        table(
            ("operator", "holds where the value"), [(code(operator), MEANINGS[operator]) for operator in FilterOperator]
        ),
        f"All members of an object must hold; `$and` and `$or` take lists of filters, {MAX_DEPTH} levels deep. Up to "
        f"{MAX_CONDITIONS} conditions are compared. `--where` of `anvil search` takes `=`, `!=`, `<`, `<=`, `>`, "
        "`>=` and `^=` (begins with).",
        "## Fields of objects",
        table(("field", "meaning"), FIELDS),
        "A date without a time stands for the whole day with every operator: `modified<=2026-01-31` includes that day. "
        "For `modified`, days are in UTC, and `2026-01` and `2026` stand for a month and a year. A timestamp in a tag "
        "or in metadata belongs to the day with which it begins, whatever its time zone.",
    )
