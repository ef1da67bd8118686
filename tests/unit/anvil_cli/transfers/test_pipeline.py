"""Small downloads whose requests are sent ahead, from a store that this test is."""

from __future__ import annotations

import itertools
import subprocess
import sys
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from anvil.s3.errors import FatalError
from anvil_cli.transfers import pipeline
from anvil_cli.transfers.pipeline import PIPELINE_THRESHOLD, DownloadPipeline, PrefetchedTask
from anvil_cli.transfers.workers import TransferPool
from tests.support.node_process import ROOT

KEYS = [f"{number:03}" for number in range(PIPELINE_THRESHOLD + 60)]
BUSY, CUT, DROPPED, GONE, CLOSING, NO_NAME = KEYS[PIPELINE_THRESHOLD + 5 :: 9][:6]


@contextmanager
def moody_store(asked: Counter[str]) -> Iterator[str]:
    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def do_GET(self) -> None:
            key = self.path.removeprefix("/bucket/")
            asked[key] += 1
            status, body, is_first = 200, f"content of {key}", asked[key] == 1
            if "list-type" in key:
                names = (f"{each}/../x" if each == NO_NAME else each for each in KEYS)
                body = "".join(f"<Contents><Key>{name}</Key><Size>14</Size></Contents>" for name in names)
                body = f"<ListBucketResult>{body}</ListBucketResult>"
            elif key == GONE or (key == BUSY and is_first):
                status, body = 404 if key == GONE else 503, ""
            self.close_connection = is_first and key in (CUT, DROPPED, CLOSING)
            if key != DROPPED or not is_first:
                self.send_response(status)
                self.send_header("content-length", str(len(body)))
                self.end_headers()
                self.wfile.write(body.encode()[: 3 if key == CUT and is_first else None])

        def log_message(self, format: str, *args: object) -> None:
            """Nothing."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
            thread.join()


def test_each_file_gets_its_own_answer_whatever_befalls_the_others(tmp_path: Path) -> None:
    asked = Counter[str]()
    with moody_store(asked) as url:
        given = {"AWS_ENDPOINT_URL": url, "AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "s"}
        command = [sys.executable, str(ROOT / "manage.py"), "sync", "-q", "s3://bucket", str(tmp_path / "in")]
        done = subprocess.run(
            command, env={**given, "HOME": str(tmp_path)}, capture_output=True, text=True, check=False
        )
    assert done.returncode == 1
    found = {path.name: path.read_text() for path in (tmp_path / "in").iterdir()}
    assert found == {key: f"content of {key}" for key in KEYS if key not in (GONE, NO_NAME)}
    assert {key for key in KEYS if asked[key] > 1} == {BUSY, CUT, DROPPED}
    assert asked[f"{NO_NAME}/../x"] == 1, "it was asked for ahead, and its answer taken for no other"
    gone, no_name = done.stderr.splitlines()
    assert (GONE in gone, "cannot be a file" in no_name) == (True, True)


def test_requests_go_ahead_and_none_is_left_waiting() -> None:
    steps: list[str] = []

    def ask() -> nullcontext[None]:
        steps.append("ask")
        return nullcontext()

    lane = DownloadPipeline(2)
    for _ in range(6):
        lane.add(PrefetchedTask(ask, lambda: steps.append("do")))
    lane.finish()
    assert " ".join(steps) == "ask ask ask ask do do ask ask do do do do"


def test_threads_take_over_where_files_are_slow(monkeypatch: pytest.MonkeyPatch) -> None:
    lane = DownloadPipeline(2)
    assert [lane.takes() for _ in range(PIPELINE_THRESHOLD + 1)].count(True) == 1
    monkeypatch.setattr(pipeline, "monotonic", itertools.count().__next__)
    for _ in range(100):
        lane.add(PrefetchedTask(nullcontext, lambda: None))
    assert not lane.takes()


def test_what_it_raises_ends_an_endless_list() -> None:
    numbers = itertools.count()

    def task() -> None:
        if next(numbers) == 2 * PIPELINE_THRESHOLD:
            raise FatalError("gone")

    with pytest.raises(FatalError, match="gone"):
        TransferPool(3).run(itertools.repeat(PrefetchedTask(nullcontext, task)))
