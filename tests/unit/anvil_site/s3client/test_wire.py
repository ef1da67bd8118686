"""Heads of requests, and answers read as Python's own client reads them."""

from __future__ import annotations

import http.client
import io
from types import SimpleNamespace
from typing import Any

import pytest

from anvil.s3.failures import CommandFailed
from anvil.s3.wire import Answer, request_head

OK = b"HTTP/1.1 200 OK\r\n"
BODY = b"Content-Length: 4\r\n\r\nbody"
USUAL = [
    OK + BODY,
    OK + b'ETag:\t "a:b" \r\nX-Amz-Meta-A: \xc3\xbc\r\nx-amz-meta-a: second\r\nEmpty:\r\n' + BODY,
    b"HTTP/1.1 206 Partial Content\r\nConnection: Keep-Alive\r\n" + BODY,
    OK + b"content-length: 0\r\n\r\n",
]
OTHERS = [
    OK + b"Connection: close\r\n" + BODY,
    OK + b"Transfer-Encoding: chunked\r\nContent-Length: 1\r\n\r\n4\r\nbody\r\n0\r\n\r\n",
    OK + b"Server: without a length\r\n\r\nbody",
    OK + b"Content-Length: -4\r\n\r\nbody",
    OK + b"ETag: folded\r\n over lines\r\n" + BODY,
    OK + b"ETag: " + b"long" * 5000 + b"\r\n" + BODY,
    b"HTTP/1.1 100 Continue\r\n\r\n" + OK + BODY,
    b"HTTP/1.0 200 OK\r\n" + BODY,
    b"HTTP/1.1 304 Not Modified\r\nContent-Length: 4\r\n\r\n",
]


def begun(kind: type[http.client.HTTPResponse], data: bytes) -> http.client.HTTPResponse:
    socket: Any = SimpleNamespace(makefile=lambda mode: io.BufferedReader(io.BytesIO(data), 8192))
    reply = kind(socket)
    reply.begin()
    return reply


def all_of(reply: http.client.HTTPResponse) -> tuple[object, ...]:
    named = [reply.headers.get(name, "none") for name in ("etag", "X-AMZ-META-A", "empty", "missing")]
    state = (reply.version, reply.status, reply.reason, reply.length, reply.will_close)
    return *state, reply.getheaders(), list(reply.headers), named, reply.read(), reply.isclosed()


@pytest.mark.parametrize("data", USUAL + OTHERS, ids=lambda data: str(len(data)))
def test_an_answer_is_what_python_makes_of_it(data: bytes) -> None:
    assert all_of(begun(Answer, data + b"next")) == all_of(begun(http.client.HTTPResponse, data + b"next"))


def test_usual_answers_do_without_the_parser_of_mails(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(http.client, "parse_headers")
    assert [begun(Answer, data).read() for data in USUAL] == [b"body", b"body", b"body", b""]


def test_the_head_of_a_request() -> None:
    assert (
        request_head("GET", "/b?x=1", {"host": "h", "a": "ü"})
        == "GET /b?x=1 HTTP/1.1\r\nhost: h\r\na: ü\r\n\r\n".encode()
    )


@pytest.mark.parametrize("value", ["a\r\nb: c", "a\n", "\ra"])
def test_a_header_cannot_become_two(value: str) -> None:
    with pytest.raises(CommandFailed, match=r"the header 'content-type' = '.*' has a line break"):
        request_head("PUT", "/b/k", {"host": "h", "content-type": value})
    with pytest.raises(CommandFailed, match="the header 'x-amz-security-token' has a line break"):
        request_head("PUT", "/b/k", {"x-amz-security-token": value})
