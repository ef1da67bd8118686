"""Runs S3 Select queries in the test's own process, on an object in memory."""

from __future__ import annotations

from s3gateway.select.channel import ObjectInMemory
from s3gateway.select.engine import QueryEngine, SelectQuery
from s3gateway.select.selection import CsvInput, CsvOutput, JsonInput, JsonOutput, ParquetInput, SelectRequest

Source = CsvInput | JsonInput | ParquetInput
CSV, LINES, DOCUMENT = CsvInput("USE"), JsonInput(lines=True), JsonInput(lines=False)


def select(expression: str, data: str | bytes, source: Source = CSV, *, as_json: bool = False) -> str:
    """Return the records of the result, or raise `SelectError`."""
    content = data.encode() if isinstance(data, str) else data
    request = SelectRequest(expression, source, JsonOutput() if as_json else CsvOutput())
    engine = QueryEngine()
    engine.lock(512 << 20)
    query = SelectQuery(ObjectInMemory(content), request, len(content), engine)
    return b"".join(query.records()).decode()
