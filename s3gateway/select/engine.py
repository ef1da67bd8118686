"""Parses, translates and runs queries with DuckDB in a resource-limited process, and streams the rows.

DuckDB can open only the queried object. File access, network access and extensions are disabled, and the configuration
is locked, before it sees any client input.
"""

from __future__ import annotations

import io
import re
import resource
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any, Final

import duckdb
from fsspec import AbstractFileSystem
from sqlglot import exp

from dataplane.runtime.sandbox.fork_loop import set_resource_limits
from s3gateway.select.channel import FrameKind, ObjectSource, QueryChannel, QueryTask
from s3gateway.select.conversions import as_output
from s3gateway.select.errors import SelectError
from s3gateway.select.expressions import SqlTranslator
from s3gateway.select.json_table import JsonTable
from s3gateway.select.object_input import ObjectInput
from s3gateway.select.rows import CsvRowEncoder, JsonRowEncoder
from s3gateway.select.selection import CsvInput, CsvOutput, JsonInput, ParquetInput, SelectRequest
from s3gateway.select.statement import SelectStatement, parse_statement
from s3gateway.select.tables import REMOTE_FILE, CsvTable, ParquetTable, SelectTable
from s3gateway.select.terms import FAILURE_PREFIX, SqlTerm

FETCH_ROWS: Final = 500
MESSAGE_BYTES: Final = 128 << 10
_OVERHEAD_BYTES: Final = 512 << 20
"""The writable address space allowed beyond DuckDB's memory limit, for Python and untracked allocations."""
_REUSE_GROWTH_KIB: Final = 96 << 10
_REUSE_CPU_SHARE: Final = 0.01
"""A process takes another task while it has grown by less than the first, and used less than this of its CPU time."""


class _ObjectFileSystem(AbstractFileSystem):  # type: ignore[misc]  # fsspec has no types
    """An fsspec file system that contains only the queried object."""

    protocol = "object"
    cachable = False
    feed: ObjectInput

    def _open(self, path: str, mode: str = "rb", **_options: Any) -> io.RawIOBase:
        if mode != "rb":
            raise PermissionError(path)
        return self.feed.file

    def info(self, path: str, **_options: Any) -> dict[str, Any]:
        return {"name": path, "size": self.feed.file_bytes, "type": "file"}

    def glob(self, path: str, **_options: Any) -> list[str]:
        return [path]

    def modified(self, _path: str) -> datetime:
        return datetime.fromtimestamp(0, UTC)


def run(link: QueryChannel, engine: QueryEngine) -> None:
    """Run the gateway's tasks, until one fails or leaves this process with too little of its limits."""
    task = link.task()
    # This is a backstop in case DuckDB exceeds its own memory limit.
    set_resource_limits(memory_bytes=task.memory_bytes + _OVERHEAD_BYTES, cpu_seconds=task.cpu_seconds)
    engine.lock(task.memory_bytes)
    at_start = resource.getrusage(resource.RUSAGE_SELF)
    while _answer(link, task, engine):
        used = resource.getrusage(resource.RUSAGE_SELF)
        is_reusable = (
            used.ru_maxrss - at_start.ru_maxrss < _REUSE_GROWTH_KIB
            and used.ru_utime + used.ru_stime < task.cpu_seconds * _REUSE_CPU_SHARE
        )
        if is_reusable:
            link.send_frame(FrameKind.REUSABLE, b"")
        link.send_done()
        if not is_reusable:
            return
        task = link.task()


def _answer(link: QueryChannel, task: QueryTask, engine: QueryEngine) -> bool:
    """Send the rows of a query or its error, and return whether it has succeeded."""
    try:
        for payload in SelectQuery(link, task.selection, task.size, engine).records():
            link.send_frame(FrameKind.RECORDS, payload)
    except SelectError as refusal:
        link.send_frame(FrameKind.REFUSED, f"{refusal.code}\0{refusal.message}".encode())
    except MemoryError:
        link.send_frame(FrameKind.REFUSED, b"ExternalEvalException\0The query needs more memory than one may take.")
    else:
        return True
    return False


class QueryEngine:
    """A DuckDB database that can access nothing but the object of its query.

    It has no threads, so the fork server can open it once, and each query's process starts with a copy of it.
    """

    def __init__(self) -> None:
        self.files = _ObjectFileSystem()
        self.connection = duckdb.connect(":memory:", config={"threads": "1", "async_threads": "0"})
        self.connection.register_filesystem(self.files)
        for setting in (
            "autoinstall_known_extensions = false",
            "autoload_known_extensions = false",
            "temp_directory = ''",
            "enable_external_file_cache = false",  # All objects have the same path and time.
            "TimeZone = 'UTC'",
            "integer_division = true",
            f"allowed_paths = ['{REMOTE_FILE}']",
            "enable_external_access = false",
        ):
            self.connection.execute(f"SET {setting}")

    def lock(self, memory_bytes: int) -> None:
        """Limit the memory, and forbid all further changes to the configuration."""
        self.connection.execute(f"SET memory_limit = '{memory_bytes >> 20}MiB'; SET lock_configuration = true")


class SelectQuery:
    """A prepared S3 Select query. Errors in the client's SQL or object raise `SelectError`."""

    def __init__(self, link: ObjectSource, selection: SelectRequest, size: int, engine: QueryEngine) -> None:
        self._selection = selection
        statement = parse_statement(selection.expression)
        self._feed = engine.files.feed = ObjectInput(link, selection, size)
        self._engine = engine.connection
        try:
            self._table = self._open_table(statement)
            self._names, self._sql = self._translate(statement)
        except duckdb.Error as error:
            raise self._translate_error(error) from None

    def records(self) -> Iterator[bytes]:
        try:
            self._table.begin()
            result = self._engine.execute(self._sql)
            types = [str(column[1]) for column in result.description or ()]
            output = self._selection.output
            rows = (
                CsvRowEncoder(output, self._names, types)
                if isinstance(output, CsvOutput)
                else JsonRowEncoder(output, self._names, types)
            )
            buffered = b""
            while found := result.fetchmany(FETCH_ROWS):
                buffered += rows.encode(found)
                while len(buffered) >= MESSAGE_BYTES:
                    yield buffered[:MESSAGE_BYTES]
                    buffered = buffered[MESSAGE_BYTES:]
            if buffered:
                yield buffered
        except duckdb.Error as error:
            raise self._translate_error(error) from None
        if self._feed.failure is not None:
            raise self._feed.failure

    def _open_table(self, statement: SelectStatement) -> SelectTable:
        source = self._selection.source
        if isinstance(source, CsvInput):
            return CsvTable(self._feed, source, statement)
        if isinstance(source, JsonInput):
            return JsonTable(self._feed, source, statement, self._engine)
        return ParquetTable(statement, self._engine)

    def _translate(self, statement: SelectStatement) -> tuple[list[str], str]:
        """Return the names of the result columns and the SQL for DuckDB."""
        table = self._table
        translator = SqlTranslator(table)
        columns = [
            _result_column(translator, table, node, number) for number, node in enumerate(statement.projections, 1)
        ] or table.everything()
        rows = translator.source(table.source, statement.where)
        limit = "" if statement.limit is None else f" LIMIT {statement.limit}"
        chosen = ", ".join(as_output(term) for _name, term in columns)
        return [name for name, _term in columns], f"SELECT {chosen} FROM {rows}{limit}"

    def _translate_error(self, error: duckdb.Error) -> SelectError:
        """Map a DuckDB error to the closest S3 Select error."""
        if self._feed.failure is not None:
            return self._feed.failure
        if raised := re.match(rf"Invalid Input Error: {FAILURE_PREFIX}(\w+): (.*)", str(error), re.DOTALL):
            return SelectError(raised[1], raised[2])
        if "Division by zero" in str(error):
            return SelectError("ExternalEvalException", "It divides by zero.")
        lines = str(error).splitlines() or [""]
        message = next((line for line in lines if "Could not convert" in line), lines[0])[:500]
        if (
            isinstance(error, duckdb.ConversionException)
            or "strptime" in message
            or "Could not parse string" in message
        ):
            return SelectError("CastFailed", message)
        if isinstance(error, duckdb.OutOfRangeException):
            return SelectError("IntegerOverflow", message)
        if "unicode" in str(error) or "utf-8" in str(error):
            return SelectError("InvalidTextEncoding")
        if "maximum_object_size" in str(error) or "max_line_size" in str(error).lower():
            return SelectError("OverMaxRecordSize")
        source = self._selection.source
        if isinstance(source, JsonInput) and "JSON" in message:
            return SelectError("JSONParsingError", message)
        if isinstance(source, CsvInput) and ("CSV" in message or "fields of the first" in message):
            return SelectError("CSVParsingError", message)
        if isinstance(source, ParquetInput) and not hasattr(self, "_table"):
            return SelectError("ParquetParsingError", message)
        return SelectError("ExternalEvalException", message)


def _result_column(
    translator: SqlTranslator, table: SelectTable, node: exp.Expression, number: int
) -> tuple[str, SqlTerm]:
    """Return the name and expression of a result column. An unnamed column is named by its position, as in `_1`."""
    named = isinstance(node, exp.Alias)
    value = node.this if named else node
    term = translator.define(node.alias, value) if named else translator.term(value)
    path = translator.path_of(value)
    if path is None:
        return node.alias or f"_{number}", term
    name = node.alias or (path[-1] if isinstance(path[-1], str) else f"_{number}")
    return name, table.plain(path) or term
