"""The page of the filters that searches of objects and of vectors share."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from dataplane.search.model.filters import MAX_CONDITIONS, MAX_DEPTH, MAX_VALUES, FilterOperator
from docs.generator.markdown import code, page, table

MEANINGS: Final[Mapping[FilterOperator, str]] = {
    FilterOperator.EQ: 'is equal; `{"team": "blue"}` is the short form',
    FilterOperator.NE: "is different or missing",
    FilterOperator.GT: "is greater; the comparison is numeric for a number and textual for a string",
    FilterOperator.GTE: "is greater or equal",
    FilterOperator.LT: "is less",
    FilterOperator.LTE: "is less or equal",
    FilterOperator.IN: f"is in a list of up to {MAX_VALUES} values",
    FilterOperator.NIN: "is not in a list",
    FilterOperator.EXISTS: "is present (`true`) or missing (`false`)",
    FilterOperator.STARTS_WITH: "starts with a string",
    FilterOperator.LIKE: "matches a string in any letter case, in which `*` stands for any characters",
    FilterOperator.NOT_LIKE: "does not match it, or is missing",
}
FIELDS: Final = (
    (
        "`key`, `size`, `modified`, `etag`, `content_type`, `storage_class`",
        "the object's attributes. Write dates as `2026-01-31` or `2026-01-31T12:00:00Z`",
    ),
    ("`tag:NAME`", "a tag. `$like` ignores the case of its name, and with `tag:*` tests all names and values"),
    ("`x-amz-meta-NAME`", "user metadata"),
    ("any other name", "the tag with this name or, if there is none, the user metadata"),
)


def filters_page() -> str:
    return page(
        "Search filters",
        "A filter is a JSON object that restricts an [object search](../extensions/search.md) or a "
        "[vector search](../extensions/search.md). For example: "
        '`{"team": "blue", "size": {"$gt": 1024}}`',
        table(
            ("operator", "matches if the value"), [(code(operator), MEANINGS[operator]) for operator in FilterOperator]
        ),
        "All conditions in a JSON object must match. `$and` and `$or` take lists of filters and can be nested "
        f"{MAX_DEPTH} levels deep. A filter can have up to {MAX_CONDITIONS} conditions. On the command line, `anvil "
        "search --where` accepts `=`, `!=`, `<`, `<=`, `>`, `>=` and `^=` (starts with).",
        "## Fields of objects",
        table(("field", "meaning"), FIELDS),
        "A date without a time stands for the whole day with every operator: `modified<=2026-01-31` includes that day. "
        "For `modified`, days are in UTC, and `2026-01` and `2026` stand for a month and a year. A timestamp in a tag "
        "or in metadata belongs to the day with which it begins, whatever its time zone.",
    )
