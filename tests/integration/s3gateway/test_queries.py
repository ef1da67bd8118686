"""What a query cannot do, whatever its SQL says, and what becomes of its process."""

from __future__ import annotations

import gzip
import os
import signal
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing
from pathlib import Path
from typing import Any

import duckdb
import pytest

from dataplane.errors import Overloaded
from dataplane.runtime.fairness.requester import Requester, current_requester
from s3gateway.select.channel import PAIR, FrameKind
from s3gateway.select.engine import QueryEngine
from s3gateway.select.object_input import MAX_KEPT_BYTES
from s3gateway.select.queries import QueryLimits, QueryProcessError, QueryRunner
from s3gateway.select.selection import CsvInput, CsvOutput, JsonInput, ParquetInput, SelectRequest
from tests.support.process_tree import children_of, command_line_of
from tests.support.waiting import until

ENDLESS = 1 << 40


async def read(start: int, stop: int) -> AsyncGenerator[bytes]:
    """An object of so many bytes as anybody likes."""
    line = b"1234567\n"
    for _ in range(start, stop, 1 << 16):
        yield line * ((1 << 16) // len(line))


def selection(expression: str) -> SelectRequest:
    return SelectRequest(expression, CsvInput(), CsvOutput())


@pytest.fixture
async def queries() -> AsyncIterator[QueryRunner]:
    queries = QueryRunner(QueryLimits(parallel=1, wait_seconds=0.1, idle_seconds=600, memory_bytes=64 << 20))
    yield queries
    await queries.close()


def fork_server() -> int:
    (found,) = [pid for pid in children_of(os.getpid()) if "fork_server" in command_line_of(pid)]
    return found


def environment(of: int) -> set[str]:
    return {line.partition("=")[0] for line in Path(f"/proc/{of}/environ").read_text().split("\0") if line}


async def test_a_query_ends_with_its_request(queries: QueryRunner) -> None:
    async with aclosing(queries.run(selection("SELECT * FROM S3Object"), ENDLESS, read)) as frames:
        while (await anext(frames))[0] is not FrameKind.RECORDS:
            pass
        home = fork_server()
        assert len(children_of(home)) == 1
        assert environment(home) == {"PYTHONPATH", "PATH", "LANG"}, "no secret of the node"
        with pytest.raises(Overloaded):
            await anext(queries.run(selection("SELECT 1 FROM S3Object"), 8, read))
    await until(lambda: not children_of(home), "the query has ended")


async def test_one_tenants_queries_leave_room_for_another(queries: QueryRunner) -> None:
    async with aclosing(queries.run(selection("SELECT * FROM S3Object"), ENDLESS, read)) as frames:
        await anext(frames)
        current_requester.set(Requester(("another tenant", None, None)))
        told = [frame async for frame in queries.run(selection("SELECT COUNT(*) FROM S3Object"), 1 << 16, read)]
    assert (FrameKind.RECORDS, b"8192\n") in told


async def test_an_endless_compressed_line_is_refused_early(queries: QueryRunner) -> None:
    member = gzip.compress(b"1" * (32 << 20))

    async def read_members(start: int, stop: int) -> AsyncGenerator[bytes]:
        offset = start % len(member)
        yield (member * ((stop - start) // len(member) + 2))[offset : offset + stop - start]

    request = SelectRequest("SELECT * FROM S3Object", JsonInput(lines=True), CsvOutput(), compression="GZIP")
    told = [frame async for frame in queries.run(request, ENDLESS, read_members)]
    assert told[-1][1].startswith(b"OverMaxRecordSize")


async def answer(
    queries: QueryRunner, request: SelectRequest, data: bytes, caller: str | None = None
) -> tuple[bytes, tuple[int, int], int]:
    """Return the records, the reported bytes before and after decompression, and the bytes that were fetched."""
    fetched = []

    async def read_data(start: int, stop: int) -> AsyncGenerator[bytes]:
        fetched.append(stop - start)
        yield data[start:stop]

    told = [frame async for frame in queries.run(request, len(data), read_data, caller=caller)]
    assert told[-1][0] is FrameKind.DONE, told[-1]
    records = b"".join(payload for kind, payload in told if kind is FrameKind.RECORDS)
    return records, PAIR.unpack(told[-1][1]), sum(fetched)


@pytest.mark.parametrize(("plain_bytes", "passes"), [(8 << 20, 1), (MAX_KEPT_BYTES + (1 << 20), 2)])
async def test_a_compressed_object_is_fetched_once_unless_it_is_large(plain_bytes: int, passes: int) -> None:
    # Level 0 keeps the object from becoming so small that it is fetched only once in any case.
    data = gzip.compress(b'{"a": "%b"}\n' % (b"x" * 1014) * (plain_bytes >> 10), 0)
    request = SelectRequest("SELECT COUNT(*) FROM S3Object", JsonInput(lines=True), CsvOutput(), compression="GZIP")
    expected = (b"%d\n" % (plain_bytes >> 10), (len(data), plain_bytes), passes * len(data))
    queries = QueryRunner()
    try:
        assert await answer(queries, request, data) == expected
    finally:
        await queries.close()


async def test_a_query_inherits_no_data_and_no_threads(queries: QueryRunner) -> None:
    """Each object has the same path in DuckDB, and these have the same size as the fork server's sample."""
    for data in (b"c,d\ny,2\n", b"e,f\nz,3\n"):
        assert await answer(queries, selection("SELECT * FROM S3Object"), data) == (data, (8, 8), 8)
    assert len(os.listdir(f"/proc/{fork_server()}/task")) == 1, "a lock of another thread would stay locked in a fork"


async def test_a_process_serves_only_one_known_caller(queries: QueryRunner) -> None:
    await answer(queries, selection("SELECT * FROM S3Object"), b"1\n", "ann")
    [anns] = children_of(fork_server())
    await answer(queries, selection("SELECT * FROM S3Object"), b"1\n", "ann")
    assert children_of(fork_server()) == [anns]
    await answer(queries, selection("SELECT * FROM S3Object"), b"1\n", "bob")
    await until(lambda: anns not in children_of(fork_server()), "only one process may wait")
    [bobs] = children_of(fork_server())
    await answer(queries, selection("SELECT * FROM S3Object"), b"1\n")
    await until(lambda: children_of(fork_server()) == [bobs], "an unknown caller's process has ended")


async def test_a_reused_process_remembers_no_object(queries: QueryRunner, tmp_path: Path) -> None:
    """DuckDB sees the same path, size and time in each of these."""
    for number in (1, 2):
        duckdb.execute(f"COPY (SELECT {number} AS a) TO '{tmp_path}/x.parquet'")
        for source, data in (
            (CsvInput("USE"), b"a\n%d\n" % number),
            (JsonInput(lines=True), b'{"a": %d}\n' % number),
            (ParquetInput(), (tmp_path / "x.parquet").read_bytes()),
        ):
            request = SelectRequest("SELECT a FROM S3Object", source, CsvOutput())
            records, (scanned, _), _ = await answer(queries, request, data, "ann")
            assert (records, scanned) == (b"%d\n" % number, len(data))


async def test_an_idle_process_ends() -> None:
    queries = QueryRunner(QueryLimits(idle_seconds=0.01))
    try:
        await answer(queries, selection("SELECT * FROM S3Object"), b"1\n", "ann")
        await until(lambda: not children_of(fork_server()), "it has ended")
        assert (await answer(queries, selection("SELECT * FROM S3Object"), b"2\n", "ann"))[0] == b"2\n"
    finally:
        await queries.close()


async def test_a_lost_query_takes_nobody_along(queries: QueryRunner) -> None:
    counting = selection("SELECT COUNT(*) FROM S3Object")
    with pytest.raises(QueryProcessError):
        async for _frame in queries.run(counting, ENDLESS, read):
            os.kill(children_of(fork_server())[0], signal.SIGKILL)
    first = fork_server()
    os.kill(first, signal.SIGKILL)
    await until(lambda: Path(f"/proc/{first}/stat").read_text().split()[2] == "Z", "it is dead")
    told = [frame async for frame in queries.run(counting, 1 << 16, read)]
    assert (FrameKind.RECORDS, b"8192\n") in told


def doubled(first: str, times: int) -> str:
    """Each column is the one before, twice."""
    more = (f"a{number} || a{number} AS a{number + 1}" for number in range(times))
    return f"SELECT {first} AS a0, {', '.join(more)} FROM S3Object"


@pytest.mark.parametrize(
    "expression",
    [doubled("_1", 40), doubled(f"'{'x' * 200_000}'", 11), f"SELECT {' || '.join(['_1'] * 2_000)} FROM S3Object"],
    ids=["terms", "bytes", "depth"],
)
async def test_memory_has_a_bound(queries: QueryRunner, expression: str) -> None:
    """Refused by us, by the engine, or ended by the kernel; in any case the node is none the worse."""
    last = FrameKind.RECORDS
    try:
        async for kind, told in queries.run(selection(expression), 1 << 16, read):
            assert len(told) <= 1 << 20
            last = kind
    except QueryProcessError:
        return
    assert last is FrameKind.REFUSED


@pytest.fixture(scope="module")
def engine() -> Any:
    opened = QueryEngine()
    opened.lock(64 << 20)
    return opened.connection


@pytest.mark.parametrize(
    "statement",
    [
        "SELECT * FROM read_text('/etc/passwd')",
        "SELECT * FROM read_csv('/proc/self/environ')",
        "SELECT * FROM read_blob('/dev/fd/0')",
        "SELECT * FROM glob('/*')",
        "SELECT * FROM read_parquet('object://another')",
        "SELECT * FROM read_csv('http://127.0.0.1:1/x')",
        "SELECT * FROM read_parquet('s3://bucket/key')",
        "COPY (SELECT 1) TO '/tmp/written-by-a-query'",
        "ATTACH '/tmp/written-by-a-query.db'",
        "EXPORT DATABASE '/tmp/written-by-a-query'",
        "INSTALL httpfs",
        "LOAD '/tmp/x.duckdb_extension'",
        "SET enable_external_access = true",
        "SET memory_limit = '1TB'",
        "RESET allowed_paths",
        "CREATE SECRET (TYPE s3, KEY_ID 'a', SECRET 'b')",
    ],
)
def test_the_engine_itself_reaches_nothing(engine: Any, statement: str) -> None:
    """Even where a statement of the client's came through as it is."""
    with pytest.raises(duckdb.Error):
        engine.execute(statement).fetchall()
