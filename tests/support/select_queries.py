"""Runs S3 Select queries in the test's own process, on an object in memory."""

from __future__ import annotations

from s3gateway.select.channel import QueryChannel, QueryTask
from s3gateway.select.engine import SelectQuery
from s3gateway.select.selection import CsvInput, CsvOutput, JsonInput, JsonOutput, ParquetInput, SelectRequest

Source = CsvInput | JsonInput | ParquetInput
CSV, LINES, DOCUMENT = CsvInput("USE"), JsonInput(lines=True), JsonInput(lines=False)


class _ObjectInMemory(QueryChannel):
    def __init__(self, data: bytes) -> None:
        self._data = data
        self.scanned_bytes = self.processed_bytes = 0

    def read(self, start: int, stop: int) -> bytes:
        return self._data[start:stop]


def select(expression: str, data: str | bytes, source: Source = CSV, *, as_json: bool = False) -> str:
    """Return the records of the result, or raise `SelectError`."""
    content = data.encode() if isinstance(data, str) else data
    request = SelectRequest(expression, source, JsonOutput() if as_json else CsvOutput())
    query = SelectQuery(_ObjectInMemory(content), QueryTask(request, len(content), 512 << 20, 600))
    return b"".join(query.records()).decode()
