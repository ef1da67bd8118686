"""Requests against a store of one thread that this test is."""

from __future__ import annotations

import io
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from anvil.s3.client import ObjectPath, S3Client, StoredObject
from anvil.s3.connection import S3Connection
from anvil.s3.endpoints import Endpoint
from anvil.s3.errors import CommandFailed, FatalError, NotFoundError, S3ResponseError
from anvil.s3.request_signing import Credential
from anvil_cli.transfers.download import Downloader
from anvil_cli.transfers.workers import TransferPool

Answer = tuple[int, str] | tuple[int, str, int]
"""Status, body, and how much of it is sent before the line is cut."""


@contextmanager
def store(answer: Callable[[str, bytes], Answer]) -> Iterator[str]:
    """`answer` has the request's target and body."""

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_PUT(self) -> None:
            body = self.rfile.read(int(self.headers.get("content-length", 0)))
            status, text, *sent = answer(self.path, body)
            self.send_response(status)
            self.send_header("content-length", str(len(text)))
            self.end_headers()
            self.wfile.write(text.encode()[: sent[0] if sent else None])
            self.close_connection = bool(sent)

        do_GET = do_PUT

        def log_message(self, format: str, *args: object) -> None:
            """Nothing."""

    with serving(Handler) as host:
        yield host


@contextmanager
def serving(handler: type[BaseHTTPRequestHandler]) -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
            thread.join()


def connection(host: str) -> S3Connection:
    return S3Connection(Endpoint(f"http://{host}", credential=Credential("a", "s")))


def test_what_may_pass_is_asked_again_with_the_whole_body() -> None:
    seen: list[bytes] = []

    def answer(target: str, body: bytes) -> Answer:
        seen.append(body)
        return (503 if len(seen) == 1 else 200), ""

    with store(answer) as host:
        opened = connection(host)
        assert opened.request("PUT", "/b/k", body=lambda: iter((b"ab", b"c")), size=3).status == 200
        opened.close()
    assert seen == [b"abc", b"abc"]


def test_a_truncated_response_is_reported_as_such(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("AWS_MAX_ATTEMPTS", "1")
    with store(lambda target, body: (200, "abcdef", 3)) as host, pytest.raises(FatalError, match="ended early"):
        connection(host).request("GET", "/b/k")


def test_a_key_that_is_refused_is_named_with_its_source() -> None:
    text = "<Error><Code>InvalidAccessKeyId</Code><Message>unknown</Message></Error>"
    with store(lambda target, body: (403, text)) as host:
        asking = S3Connection(
            Endpoint(f"http://{host}", credential=Credential("a", "s"), key_source="the alias 'work'")
        )
        with pytest.raises(
            S3ResponseError, match=r"InvalidAccessKeyId: unknown \(asked \S+ with the key a of the alias 'work'\)"
        ):
            asking.request("GET", "/b")
        asking.close()


@pytest.mark.parametrize(
    ("status", "code", "kind"),
    [(404, "NoSuchKey", NotFoundError), (403, "AccessDenied", S3ResponseError), (404, "NoSuchBucket", FatalError)],
)
def test_refusals(status: int, code: str, kind: type[Exception]) -> None:
    text = f"<Error><Code>{code}</Code><Message>because</Message></Error>"
    with store(lambda target, body: (status, text)) as host:
        opened = connection(host)
        with pytest.raises(kind, match=f"{code}: because"):
            opened.request("GET", "/b/k")
        opened.close()


def test_a_plus_in_an_encoded_listing_is_a_space() -> None:
    keys = "".join(f"<Contents><Key>{key}</Key></Contents>" for key in ("a+b", "a%20c", "a%2Bd"))
    page = f"<ListBucketResult><EncodingType>url</EncodingType>{keys}</ListBucketResult>"
    with store(lambda target, body: (200, page)) as host:
        opened = connection(host)
        assert [found.key for found in S3Client(opened).objects(ObjectPath("b"))] == ["a b", "a c", "a+d"]
        opened.close()


def test_a_proxy_is_used_except_for_hosts_without(monkeypatch: pytest.MonkeyPatch) -> None:
    seen: list[str] = []

    def answer(target: str, body: bytes) -> Answer:
        seen.append(target)
        return 200, ""

    with store(answer) as host:
        monkeypatch.setenv("http_proxy", f"http://{host}")
        monkeypatch.delenv("no_proxy", raising=False)
        for asked in ("store.test:9000", host):
            opened = connection(asked)
            opened.request("GET", "/b/ü", {"list-type": "2"})
            opened.close()
            monkeypatch.setenv("no_proxy", "127.0.0.1")
    assert seen == ["http://store.test:9000/b/%C3%BC?list-type=2", "/b/%C3%BC?list-type=2"]


def test_what_comes_again_after_a_break_is_printed_once() -> None:
    answers: list[Answer] = [(200, "abcdef", 4), (200, "abcdef", 2), (200, "abcdef")]
    output = io.BytesIO()
    with store(lambda target, body: answers.pop(0)) as host:
        opened = connection(host)
        Downloader(S3Client(opened), TransferPool(1)).print(ObjectPath("b", "k"), StoredObject("k", 6, 1.0, ""), output)
        opened.close()
    assert output.getvalue() == b"abcdef"


def test_one_connection_serves_many_requests_and_one_that_the_store_ends_is_replaced() -> None:
    ports: list[int] = []

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self) -> None:
            ports.append(self.client_address[1])
            self.send_response(200)
            self.send_header("content-length", "4")
            self.send_header("connection", self.path[1:])
            self.end_headers()
            self.wfile.write(b"body" * (self.command == "GET"))

        do_HEAD = do_GET

        def log_message(self, format: str, *args: object) -> None:
            """Nothing."""

    asked = [("GET", "/keep-alive"), ("HEAD", "/keep-alive"), ("GET", "/close"), ("GET", "/keep-alive")]
    with serving(Handler) as host:
        opened = connection(host)
        assert [opened.request(*each).body for each in asked] == [b"body", b"", b"body", b"body"]
        opened.close()
    assert ports[0] == ports[1] == ports[2] != ports[3]


def test_a_small_file_has_the_users_mode_and_the_objects_time_and_leaves_nothing_beside_it(tmp_path: Path) -> None:
    (tmp_path / "folder").mkdir()
    (tmp_path / "usual").touch()
    with store(lambda target, body: (200, "abcdef")) as host:
        opened = connection(host)
        fetch = partial(
            Downloader(S3Client(opened), TransferPool(1)).file, ObjectPath("b", "k"), StoredObject("k", 6, 7.0, "")
        )
        fetch(tmp_path / "file", lambda count: None)
        with pytest.raises(CommandFailed, match="is a folder"):
            fetch(tmp_path / "folder", lambda count: None)
        opened.close()
    assert sorted(path.name for path in tmp_path.iterdir()) == ["file", "folder", "usual"]
    assert (tmp_path / "file").read_bytes() == b"abcdef"
    status = (tmp_path / "file").stat()
    assert (status.st_mode, status.st_mtime) == ((tmp_path / "usual").stat().st_mode, 7.0)
