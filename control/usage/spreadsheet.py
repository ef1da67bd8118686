"""Lays a usage report out as a table with one column for each storage class, and writes that as CSV."""

from __future__ import annotations

import csv
import io
from typing import Any, Final

from control.usage.report import Line, UsageReport
from dataplane.contracts.usage import COUNTERS
from dataplane.metadata.records.rows import STANDARD

_FORMULA_STARTS: Final = ("=", "+", "-", "@")


def storage_classes(lines: list[Line]) -> list[str]:
    others = {name for line in lines for name in line["byte_hours_by_class"]} - {STANDARD}
    return [STANDARD, *sorted(others)]


def as_table(report: UsageReport) -> tuple[list[str], list[Line]]:
    """Return the names of the columns, and the lines with a value for each."""
    classes = {f"byte_hours_{name}": name for name in storage_classes(report.lines)}
    columns = [*report.query.keys, "byte_hours", *classes, *COUNTERS]
    return columns, [
        line | {column: line["byte_hours_by_class"].get(name, 0) for column, name in classes.items()}
        for line in report.lines
    ]


def as_csv(report: UsageReport) -> str:
    columns, lines = as_table(report)
    text = io.StringIO()
    csv.writer(text).writerows([columns, *([_cell(line[column]) for column in columns] for line in lines)])
    return text.getvalue()


def _cell(value: Any) -> Any:
    """Keep a spreadsheet from taking a name for a formula."""
    return f"'{value}" if isinstance(value, str) and value.startswith(_FORMULA_STARTS) else value
