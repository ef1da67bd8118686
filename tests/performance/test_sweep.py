"""The sweep has a case for every operation, times no wrong answer, and ranks what it has timed."""

from __future__ import annotations

import subprocess
import sys
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import chain, repeat
from pathlib import Path
from typing import Any

import pytest

from benchmarks.bench.signing import Signer
from benchmarks.bench.target import Target
from benchmarks.sweep.catalog import CASES, NOT_TIMED, operations, without_case
from benchmarks.sweep.http_requests import HttpRequest
from benchmarks.sweep.report import REFERENCE, report
from benchmarks.sweep.scene import Case, Requests, Scene
from benchmarks.sweep.servers import ANVIL, Server
from benchmarks.sweep.timing import Effort, Timings, time_case
from tests.support.node_process import ROOT
from tests.support.programs.other_stores import program


def test_every_operation_has_a_case_or_a_reason() -> None:
    assert not without_case(), "add a case in benchmarks/sweep/cases/, or a reason in benchmarks/sweep/catalog.py"
    timed = {case.operation for case in CASES}
    assert NOT_TIMED.keys() <= operations() - timed
    assert {name for name in timed if not name.startswith(("admin:", "command:"))} <= operations()
    assert len({case.name for case in CASES}) == len(CASES)


class Echo(BaseHTTPRequestHandler):
    """Answers `/STATUS/BODY` with that status and body, and `/drop/` not at all."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        _, status, body = self.path.split("/")
        if status == "drop":
            self.close_connection = True
            return
        self.send_response(int(status))
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_arguments: Any) -> None:
        pass


@pytest.fixture(scope="module")
def scene(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scene]:
    with ThreadingHTTPServer(("127.0.0.1", 0), Echo) as server:
        server.daemon_threads = False
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        target = Target(ANVIL, "127.0.0.1", server.server_port, Signer("a", "b", "us-east-1"), "")
        yield Scene(Server(target, tmp_path_factory.mktemp("sweep")))
        server.shutdown()
        thread.join()


def timed(scene: Scene, sixth_path: str, **expected: Any) -> Timings:
    def requests(_scene: Scene) -> Requests:
        paths = chain(repeat("/200/right", 5), [sixth_path], repeat("/200/right"))
        return (HttpRequest.of(scene.server.target, "GET", path, {}).expect(**expected) for path in paths)

    return time_case(Case("s3:GetObject", requests), "http", [scene], Effort(clients=(1, 2), rounds=1, seconds=0))


def test_right_answers_are_timed(scene: Scene) -> None:
    timings = timed(scene, "/200/right", text="content-length: 5", content=b"right")
    assert (timings.failures, list(timings.milliseconds)) == ({}, [1, 2])


@pytest.mark.parametrize(
    ("path", "expected", "reason"),
    [
        ("/503/right", {}, "got 503"),
        ("/200/<Error>", {}, "<Error>"),
        ("/200/wrong", {"text": "right"}, "expected 'right'"),
        ("/200/righ", {"content": b"right"}, "differ after 4"),
        ("/200/rights", {"content": b"right"}, "bytes differ"),
        ("/drop/", {}, "connection closed"),
    ],
)
def test_one_wrong_answer_leaves_no_time(scene: Scene, path: str, expected: dict[str, Any], reason: str) -> None:
    timings = timed(scene, path, **expected)
    assert reason in timings.failures[ANVIL]
    assert not timings.milliseconds


def test_the_report_begins_with_the_worst_ratio() -> None:
    results = [
        Timings("fast", "http", {16: {ANVIL: 1, REFERENCE: 8}}),
        Timings("ours", "http", {16: {ANVIL: 50}}),
        Timings("slow", "http", {16: {ANVIL: 4, REFERENCE: 2, "garage": 3}}),
        Timings("broken", "http", {16: {REFERENCE: 1}}, {ANVIL: "got 500"}),
    ]
    assert list(report(results, [REFERENCE, "garage"]))[2:] == [
        "| slow | http | 16 | 2.00 | 4.00 | 2.00 | 3.00 |",
        "| fast | http | 16 | 0.12 | 1.00 | 8.00 |  |",
        "| ours | http | 16 |  | 50.0 |  |  |",
        "",
        "http, 16 clients: 1 of 2 features take over 1.15 times MinIO's time. "
        "The geometric mean of MinIO's time over Anvil's is 2.00.",
        "FAILED: broken through http: got 500",
    ]


@pytest.mark.long
def test_a_feature_of_each_api_is_timed_through_caddy(tmp_path: Path) -> None:
    names = ("s3:HeadObject", "iam:GetUser", "grpc:HeadObject", "rest:regions", "command:stat")
    command = [sys.executable, "-m", "benchmarks.sweep", "--only", f"^({'|'.join(names)})$", "--transports", "caddy"]
    command += ["--rounds", "1", "--seconds", "0", "--peers", f"{REFERENCE}={program('minio')}"]
    output = tmp_path / "report.md"
    with output.open("wb") as file, subprocess.Popen(command, cwd=ROOT, stdout=file) as sweep:
        try:
            assert sweep.wait() == 0, output.read_text()
        finally:
            sweep.terminate()  # If the test times out, SIGKILL would leave the servers running.
    text = output.read_text()
    assert [name for name in names if f"| {name} | caddy | 1 |" not in text] == []
    assert " of 2 features take over" in text
