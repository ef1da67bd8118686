"""Connections that do not behave: floods, half requests, contradictions, frames against the rules.

Each ends with an honest error or a closed connection, others are served meanwhile, and no process dies of it.
"""

from __future__ import annotations

import contextlib
import socket
import struct
import threading
import time

import grpc
import pytest

from dataplane.native.v1 import auth_pb2, auth_pb2_grpc
from tests.integration.hostile.conftest import BUCKET, Victim, code_of
from tests.support.requests.raw_http1 import RawHttp1
from tests.support.requests.raw_http2 import (
    CONTINUATION,
    DATA,
    END_HEADERS,
    END_STREAM,
    HEADERS,
    PING,
    RST_STREAM,
    SETTINGS,
    RawHttp2,
    frame,
)
from tests.support.requests.raw_http2 import Reply as Http2Reply

PROTOCOL_ERROR, ENHANCE_YOUR_CALM = 1, 11


def _serves(victim: Victim) -> float:
    """Seconds for a request of somebody else's; it must be answered rightly."""
    started = time.monotonic()
    reply = victim.app.raw("GET", f"/{BUCKET}/small")
    assert (reply.status, reply.body) == (200, b"small")
    return time.monotonic() - started


# ---------------------------------------------------------------- HTTP/1.1

HEADS = {
    "300 headers": (b"".join(b"x-%d: 1\r\n" % number for number in range(300)), 431),
    "a header of 100 KiB": (b"x-a: " + b"v" * 100_000 + b"\r\n", 431),
    "20 KiB of headers": (b"".join(b"x-%d: " % number + b"v" * 1000 + b"\r\n" for number in range(20)), 400),
    "a name of 100 KiB": (b"n" * 100_000 + b": 1\r\n", 431),
    "a space in a name": (b"x a: 1\r\n", 400),
    "a space before the colon": (b"x-a : 1\r\n", 400),
    "NUL in a value": (b"x-a: a\0b\r\n", 400),
    "NUL in a name": (b"x\0a: b\r\n", 400),
    "CR in a value": (b"x-a: a\rb\r\n", 400),
    "no colon": (b"x-a\r\n", 400),
    "two lengths": (b"content-length: 1\r\ncontent-length: 2\r\n", 400),
    "length and chunks": (b"content-length: 5\r\ntransfer-encoding: chunked\r\n", 400),
    "chunks and length": (b"transfer-encoding: chunked\r\ncontent-length: 5\r\n", 400),
    "a length below zero": (b"content-length: -1\r\n", 400),
    "a length with a plus": (b"content-length: +5\r\n", 400),
    "a length in hex": (b"content-length: 0x5\r\n", 400),
    "a length of 2^64": (b"content-length: 18446744073709551616\r\n", 400),
    "an unknown coding": (b"transfer-encoding: xchunked\r\n", 501),
    "chunked twice": (b"transfer-encoding: chunked, identity\r\n", 400),
}


def test_a_head_that_is_none(victim: Victim) -> None:
    start = b"PUT /" + BUCKET.encode() + b"/large HTTP/1.1\r\nHost: a\r\n"
    with victim.unharmed():
        for name, (lines, status) in HEADS.items():
            with RawHttp1(victim.port) as client:
                client.send(start + lines + b"\r\nhello")
                reply = client.reply()
                assert reply.status == status, name
                if name == "20 KiB of headers":
                    assert code_of(reply) == "RequestHeaderSectionTooLarge"
                else:
                    assert reply.headers["connection"] == "close", name


FIRST_LINES = {
    "garbage": (b"\x00\x01\x02\x03\r\n\r\n", 400),
    "a TLS hello": (b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + bytes(200), 400),
    "a long target": (b"GET /" + b"a" * 100_000 + b" HTTP/1.1\r\nHost: a\r\n\r\n", 414),
    "an unknown method": (b"EVIL / HTTP/1.1\r\nHost: a\r\n\r\n", 400),
    "no version": (b"GET /\r\n\r\n", 400),
    "version 3": (b"GET / HTTP/3.0\r\nHost: a\r\n\r\n", 400),
    "a tunnel": (b"CONNECT a:443 HTTP/1.1\r\nHost: a\r\n\r\n", 405),
    "no host": (b"GET / HTTP/1.1\r\n\r\n", 400),
    "a space in the target": (b"GET /a b HTTP/1.1\r\nHost: a\r\n\r\n", 400),
    "a control character in the target": (b"GET /a\x01b HTTP/1.1\r\nHost: a\r\n\r\n", 400),
}


def test_a_first_line_that_is_none(victim: Victim) -> None:
    with victim.unharmed():
        for name, (data, status) in FIRST_LINES.items():
            with RawHttp1(victim.port) as client:
                client.send(data)
                assert client.reply().status == status, name


def test_a_request_smuggled_in_a_body(victim: Victim) -> None:
    """What follows a refused upload on its connection is never taken for a request of its own."""
    inner = f"DELETE /{BUCKET}/large HTTP/1.1\r\n" + "".join(
        f"{name}: {value}\r\n" for name, value in victim.signed("DELETE", f"/{BUCKET}/large").items()
    )
    body = inner.encode() + b"\r\n"
    framings = (
        b"Content-Length: %d\r\n" % len(body),
        b"Content-Length: %d\r\nExpect: 100-continue\r\n" % len(body),
        b"Connection: Upgrade\r\nUpgrade: h2c\r\nContent-Length: %d\r\n" % len(body),
        b"Content-Length: 0\r\nTransfer-Encoding: chunked\r\n",
    )
    with victim.unharmed():
        for framing in framings:
            with RawHttp1(victim.port) as client, contextlib.suppress(EOFError, ConnectionError):
                client.send(b"PUT /nobodys/x HTTP/1.1\r\nHost: a\r\n" + framing + b"\r\n" + body)
                assert client.reply().status >= 400
                client.socket.shutdown(socket.SHUT_WR)
                assert b" 204 " not in client.wait_closed()


@pytest.mark.slow
def test_slow_loris(victim: Victim) -> None:
    """200 connections that send a byte of their heads now and then: others do not notice, and they are ended."""
    with victim.unharmed(), contextlib.ExitStack() as stack:
        lorises = [stack.enter_context(victim.connect()) for _ in range(200)]
        silent = [stack.enter_context(victim.connect()) for _ in range(50)]
        started = time.monotonic()
        for loris in lorises:
            loris.sendall(b"GET / HTTP/1.1\r\nHost: a\r\nx-a: ")
        said = b""
        while lorises:
            assert time.monotonic() - started < 240, f"{len(lorises)} are still there"
            assert _serves(victim) < 30
            answers = [(loris, _nudge(loris)) for loris in lorises]
            lorises = [loris for loris, answer in answers if answer is None]
            said += b"".join(answer for _, answer in answers if answer)
        assert said.count(b"HTTP/1.1 408 ") > 100
        assert all(_nudge(one, b"G") is None for one in silent)


def _nudge(loris: socket.socket, byte: bytes = b"a") -> bytes | None:
    """Sends the next byte; what the server said, once it has ended the connection."""
    loris.setblocking(False)
    try:
        loris.send(byte)
        return loris.recv(4096)
    except BlockingIOError:
        return None
    except OSError:
        return b""


# ---------------------------------------------------------------- HTTP/2


def test_rapid_reset(victim: Victim) -> None:
    """Requests opened and cancelled at once, thousands of them (CVE-2023-44487)."""
    with victim.unharmed(), RawHttp2(victim.port) as client:
        with contextlib.suppress(ConnectionError):
            for number in range(1, 12_000, 2):
                block = client.head("GET", f"/{BUCKET}/large")
                client.send(
                    frame(HEADERS, END_HEADERS | END_STREAM, number, block)
                    + frame(RST_STREAM, 0, number, struct.pack(">I", 8))
                )
        client.wait_closed(20)
        assert not client.goaways or client.goaways[-1][1] == ENHANCE_YOUR_CALM
        assert _serves(victim) < 30


def test_rapid_reset_by_way_of_errors(victim: Victim) -> None:
    """The same where the server is made to reset (CVE-2025-8671): malformed requests, one after the other."""
    with victim.unharmed(), RawHttp2(victim.port) as client:
        with contextlib.suppress(ConnectionError):
            for number in range(1, 12_000, 2):
                client.send(frame(HEADERS, END_HEADERS | END_STREAM, number, client.block([(":method", "GET")])))
        client.wait_closed(20)
        assert not client.goaways or client.goaways[-1][1] == ENHANCE_YOUR_CALM
        assert _serves(victim) < 30


def test_continuation_flood(victim: Victim) -> None:
    """A header block without end (CVE-2024-27316)."""
    with victim.unharmed(), RawHttp2(victim.port) as client:
        with contextlib.suppress(ConnectionError):
            client.send(frame(HEADERS, END_STREAM, 1, client.head("GET", "/")))
            for _ in range(20_000):
                client.send(frame(CONTINUATION, 0, 1, b"\x00\x01a\x01b"))
        client.wait_closed(20)
        assert not client.goaways or client.goaways[-1][1] == ENHANCE_YOUR_CALM
        assert _serves(victim) < 30


def test_empty_continuation_flood(victim: Victim) -> None:
    with victim.unharmed(), RawHttp2(victim.port) as client:
        with contextlib.suppress(ConnectionError):
            client.send(frame(HEADERS, END_STREAM, 1, client.head("GET", "/")))
            client.send(frame(CONTINUATION, 0, 1) * 10_000)
        client.wait_closed(20)
        assert not client.goaways or client.goaways[-1][1] == ENHANCE_YOUR_CALM


def test_a_header_bomb(victim: Victim) -> None:
    """One large entry of the table, named thousands of times: a few KiB that mean megabytes."""
    with victim.unharmed(), RawHttp2(victim.port) as client:
        entry = b"\x40\x01x" + b"\x7f\xe1\x1e" + b"v" * 4000
        with contextlib.suppress(ConnectionError):
            client.send(frame(HEADERS, END_HEADERS | END_STREAM, 1, client.head("GET", "/") + entry + b"\xbe" * 8000))
        client.wait_closed(20)
        assert _serves(victim) < 30


FLOODS = {
    "pings": frame(PING, 0, 0, bytes(8)) * 200,
    "settings": frame(SETTINGS, 0, 0) * 200,
    "empty data": frame(DATA, 0, 1) * 200,
}


@pytest.mark.parametrize("name", FLOODS)
def test_a_flood_of_small_frames(victim: Victim, name: str) -> None:
    with victim.unharmed(), RawHttp2(victim.port) as client:
        client.request("PUT", f"/{BUCKET}/large", end=False)
        with contextlib.suppress(ConnectionError):
            for _ in range(200):
                client.send(FLOODS[name])
        client.wait_closed(20)
        assert not client.goaways or client.goaways[-1][1] == ENHANCE_YOUR_CALM
        assert _serves(victim) < 30


def test_a_length_that_is_not_the_body_s(victim: Victim) -> None:
    """Malformed by the protocol: the stream is reset, the connection goes on, nothing is stored."""
    lines = victim.signed("PUT", f"/{BUCKET}/large", X_Amz_Content_SHA256="UNSIGNED-PAYLOAD")
    authority = lines.pop("Host")
    pseudo = [(":method", "PUT"), (":scheme", "http"), (":authority", authority), (":path", f"/{BUCKET}/large")]
    fields = [*pseudo, *((name.lower(), value) for name, value in lines.items()), ("content-length", "100")]
    with victim.unharmed(), RawHttp2(victim.port) as client:
        for number, body in ((1, b"x" * 99), (3, b"x" * 101), (5, b"")):
            client.replies[number] = Http2Reply()
            client.send(frame(HEADERS, END_HEADERS, number, client.block(fields)))
            client.send(frame(DATA, END_STREAM, number, body))
            assert client.reply(number).reset == PROTOCOL_ERROR


GRPC = {
    "a name that gRPC has not": [("x!y", "1")],
    "a value that is no text": [("x-a", "\u00e9\x01")],
    "a value that is no base64": [("x-bin", "!")],
    "a timeout that is none": [("grpc-timeout", "1")],
    "a timeout that is over": [("grpc-timeout", "0n")],
    "an encoding": [("grpc-encoding", "gzip")],
    "a reserved name": [("grpc-anything", "1")],
    "a hundred names": [(f"x-{number}", "1") for number in range(100)],
}
MESSAGES = (
    b"", b"\0", b"\0\0\0\0\0", b"\0\0\0\0\x04junk", b"\x01\0\0\0\x01x", b"\0\xff\xff\xff\xff", b"\0\0\0\0\x09short",
    b"\0\0\0\0\x02\x0a\xff", b"\0\0\0\0\x03\x0a\x01\xff",
)  # fmt: skip


@pytest.mark.parametrize(
    "path", ["/anvil.v1.AuthService/GetAccessToken", "/no.such.Service/Call", "/", "//", "/a/../b"]
)
def test_malformed_grpc_calls_are_refused(victim: Victim, path: str) -> None:
    """Each ends with a status or a reset of its own; the connection goes on."""
    start = [("content-type", "application/grpc"), ("te", "trailers")]
    with victim.unharmed(), RawHttp2(victim.port) as client:
        for metadata in GRPC.values():
            stream = client.request("POST", path, [*start, *metadata], end=False)
            client.data(stream, MESSAGES[3], end=True)
            assert _refused(client.reply(stream))
        for message in MESSAGES:
            stream = client.request("POST", path, start, end=False)
            client.data(stream, message, end=True)
            assert _refused(client.reply(stream))


@pytest.mark.parametrize("path", ["/no.such.Service/Call", "/grpc.health.v1.Health/Check"])
def test_grpc_deadlines_that_expire_during_the_reply_log_no_error(victim: Victim, path: str) -> None:
    start = [("content-type", "application/grpc"), ("te", "trailers")]
    with victim.unharmed():
        for _ in range(10):
            with RawHttp2(victim.port) as client:
                streams = []
                for milliseconds in range(1, 31):
                    timeout = ("grpc-timeout", f"{milliseconds}m")
                    streams.append(client.request("POST", path, [*start, timeout], end=False))
                    client.data(streams[-1], MESSAGES[2], end=True)
                for stream in streams:
                    client.reply(stream)


@pytest.mark.parametrize(
    "name", ["", "\0", "a\0b", "'; DROP TABLE blob; --", "x" * 1_000_000, "\u202e", "../x", "\n{}%s"]
)
def test_a_client_that_is_none(victim: Victim, name: str) -> None:
    with victim.unharmed(), grpc.insecure_channel(f"127.0.0.1:{victim.port}") as channel:
        auth = auth_pb2_grpc.AuthServiceStub(channel)
        for request in (
            auth_pb2.GetAccessTokenRequest(client_id=name, client_secret=name),
            auth_pb2.GetAccessTokenRequest(client_id=victim.app.access_key, client_secret=name),
            auth_pb2.GetAccessTokenRequest(
                client_id=victim.app.access_key,
                client_secret=victim.app.secret_key,
                scopes=[f"object:read|{name}", name],
            ),
        ):
            with pytest.raises(grpc.RpcError) as refused:
                auth.GetAccessToken(request, timeout=60)
            assert refused.value.code() in (grpc.StatusCode.UNAUTHENTICATED, grpc.StatusCode.INVALID_ARGUMENT)


def _refused(reply: Http2Reply) -> bool:
    status = next((head["grpc-status"] for head in reply.heads if "grpc-status" in head), "")
    return reply.reset is not None or status not in ("", "0") or (reply.status or 0) >= 400


def test_many_at_once_do_not_stop_the_others(victim: Victim) -> None:
    """Four attackers of different kinds while somebody works."""
    stop = threading.Event()

    def attack(data: bytes) -> None:
        while not stop.is_set():
            with contextlib.suppress(OSError), victim.connect() as client:
                client.sendall(data)
                client.settimeout(0.2)
                client.recv(100)

    kinds = (
        b"GET / HTTP/1.1\r\n" + b"a: b\r\n" * 300,
        b"\0" * 1000,
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + b"\xff" * 999,
        b"",
    )
    with victim.unharmed():
        threads = [threading.Thread(target=attack, args=(data,)) for data in kinds]
        for thread in threads:
            thread.start()
        try:
            seconds = [_serves(victim) for _ in range(50)]
        finally:
            stop.set()
            for thread in threads:
                thread.join()
        assert sorted(seconds)[45] < 10
