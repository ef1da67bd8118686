"""HTTP/1.1 clients that are slow, silent or many, and a graceful stop."""

from __future__ import annotations

import math
import select
import threading
import time
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from anvil_http.limits import ListenerLimits
from tests.support.listener import listening
from tests.support.requests.raw_http1 import RawHttp1
from tests.support.requests.raw_http2 import PREFACE, RawHttp2
from tests.support.waiting import wait_until


@pytest.mark.parametrize("start", [b"", b"P", PREFACE[:20]])
def test_a_connection_that_does_not_say_what_it_is_is_closed(start: bytes) -> None:
    with listening(limits=ListenerLimits(first_bytes_seconds=0.3)) as server, RawHttp1(server.port) as client:
        client.send(start)
        assert client.wait_closed() == b""


def test_a_head_that_trickles_in_is_refused() -> None:
    """Slow loris: bytes keep coming, the head does not end."""
    with listening(limits=ListenerLimits(header_seconds=0.5)) as server, RawHttp1(server.port) as client:
        client.send(b"GET / HTTP/1.1\r\nHost: test\r\n")
        began = time.monotonic()
        stop = threading.Event()

        def trickle() -> None:
            while not stop.wait(0.05):
                try:
                    client.send(b"X: y\r\n")
                except OSError:
                    return

        thread = threading.Thread(target=trickle)
        thread.start()
        assert client.reply().status == 408
        stop.set()
        thread.join()
        assert time.monotonic() - began < 60


def test_the_second_head_is_timed_too() -> None:
    with listening(limits=ListenerLimits(header_seconds=0.3)) as server, RawHttp1(server.port) as client:
        client.request("GET", "/bytes/1")
        client.reply()
        client.send(b"GET / HTTP/1.1\r\n")
        assert client.reply().status == 408


def test_an_idle_connection_is_closed() -> None:
    with listening(limits=ListenerLimits(idle_seconds=0.3)) as server, RawHttp1(server.port) as client:
        client.request("GET", "/bytes/1")
        client.reply()
        assert client.wait_closed() == b""


def test_a_slow_application_is_not_an_idle_client() -> None:
    limits = ListenerLimits(idle_seconds=0.3, stall_seconds=0.3, body_stall_seconds=0.3, header_seconds=0.3)
    with listening(limits=limits) as server, RawHttp1(server.port) as client:
        client.request("PUT", "/gate/slow", "Content-Length: 4\r\n", b"body")
        wait_until(lambda: "/gate/slow" in server.probe.scopes, "the request to arrive")
        client.socket.settimeout(1)
        with pytest.raises(TimeoutError):
            client.socket.recv(1)
        client.socket.settimeout(60)
        server.probe.gate("/gate/slow").set()
        assert client.reply().body == b"through"
        client.request("GET", "/bytes/1")
        assert client.reply().status == 200, "the wait was counted as idleness"


def test_a_body_that_stops_coming_is_given_up() -> None:
    with listening(limits=ListenerLimits(body_stall_seconds=0.3)) as server, RawHttp1(server.port) as client:
        client.request("PUT", "/count/stalled", "Content-Length: 100\r\n", b"some")
        assert client.wait_closed() == b""
        wait_until(lambda: server.probe.ended.get("/count/stalled#body") == "disconnected", "the application is told")


def test_a_slow_but_steady_body_is_waited_for() -> None:
    with listening(limits=ListenerLimits(body_stall_seconds=1.2)) as server, RawHttp1(server.port) as client:
        client.request("PUT", "/count/steady", "Content-Length: 5\r\n")
        for _ in range(5):
            time.sleep(0.3)  # the slowness is what is tested
            client.send(b"x")
        assert client.reply().body == b"5"


def test_a_reply_that_is_not_taken_is_given_up() -> None:
    path = "/bytes/200000000/1000000"
    with listening(limits=ListenerLimits(stall_seconds=0.4)) as server, RawHttp1(server.port) as client:
        client.request("GET", path)
        wait_until(lambda: server.probe.ended.get(path) == "ClientGone", "the application to be stopped")
        assert server.probe.sent[path] < 100_000_000
        ended = select.poll()
        ended.register(client.socket, 0)
        wait_until(lambda: ended.poll(0), "a reset: the kernel is not left with what nobody takes")


def test_a_body_nobody_reads_is_not_read_ahead_without_bound() -> None:
    limits = ListenerLimits(request_buffer_bytes=256 * 1024)
    with listening(limits=limits) as server, RawHttp1(server.port) as client:
        client.request("PUT", "/slow/held", "Content-Length: 100000000\r\n")
        client.socket.settimeout(0.5)
        sent = 0
        with pytest.raises(TimeoutError):
            while sent < 100_000_000:
                sent += client.socket.send(bytes(1 << 20))
        assert sent < 30_000_000
        client.socket.settimeout(60)
        server.probe.gate("/slow/held").set()
        while sent < 100_000_000:
            sent += client.socket.send(bytes(min(1 << 20, 100_000_000 - sent)))
        assert client.reply().body == b"100000000"


def test_a_body_nobody_has_asked_for_is_hardly_read() -> None:
    with listening(limits=ListenerLimits(initial_buffer_bytes=1000)) as server, RawHttp1(server.port) as client:
        client.request("PUT", "/slow/unasked", "Content-Length: 100000000\r\n")
        wait_until(lambda: "/slow/unasked" in server.probe.scopes, "the request to arrive")
        client.socket.settimeout(0.5)
        sent = 0
        with pytest.raises(TimeoutError):
            while sent < 100_000_000:
                sent += client.socket.send(bytes(1 << 20))
        client.socket.settimeout(60)
        held = server.on_loop(lambda: [each.cycle.buffered_bytes for each in server.server.server_state.connections])  # type: ignore[union-attr]
        assert max(held) <= (1 << 18) + 1000, "one read of the socket"
        server.probe.gate("/slow/unasked").set()
        while sent < 100_000_000:
            sent += client.socket.send(bytes(min(1 << 20, 100_000_000 - sent)))
        assert client.reply().body == b"100000000"


async def busy(_scope: object, _receive: object, send: Callable[[dict[str, object]], Awaitable[None]]) -> None:
    await send(
        {"type": "http.response.start", "status": 503, "headers": [(b"retry-after", b"1"), (b"content-length", b"4")]}
    )
    await send({"type": "http.response.body", "body": b"busy"})


def without_eviction(**limits: Any) -> ListenerLimits:
    return ListenerLimits(evict_after_seconds=math.inf, **limits)


@pytest.mark.parametrize("sent", [b"", b"GET / HTTP/1.1\r\nHo", b"GET /bytes/1 HTTP/1.1\r\nHost: a\r\n\r\n", PREFACE])
def test_an_unused_connection_makes_way_and_a_busy_one_does_not(sent: bytes) -> None:
    limits = ListenerLimits(max_connections=2, evict_after_seconds=0)
    with listening(limits=limits, refusal=busy) as server, RawHttp1(server.port) as working:
        working.request("GET", "/gate/work")
        wait_until(lambda: "/gate/work" in server.probe.scopes, "the request to arrive")
        with RawHttp1(server.port) as unused:
            unused.send(sent)

            def is_served() -> bool:
                with RawHttp1(server.port) as newcomer:
                    newcomer.request("GET", "/bytes/2")
                    return newcomer.reply().status == 200

            wait_until(is_served, "the newcomer to be served")
            unused.wait_closed()
        server.probe.gate("/gate/work").set()
        assert working.reply().status == 200


def test_one_connection_too_many_is_told_so_and_closed() -> None:
    with listening(limits=without_eviction(max_connections=2, max_refused=2), refusal=busy) as server:
        with RawHttp1(server.port) as first, RawHttp1(server.port) as second:
            for client in (first, second):
                client.request("GET", "/bytes/1")
                assert client.reply().status == 200
            with RawHttp1(server.port) as third:
                third.request("PUT", "/count/third", "Content-Length: 5\r\n", b"bytes")
                reply = third.reply()
                assert (reply.status, reply.body, reply.headers["retry-after"]) == (503, b"busy", "1")
                assert reply.headers["connection"] == "close"
                assert third.wait_closed() == b""
            with RawHttp2(server.port) as fourth:
                stream = fourth.request("GET", "/bytes/1")
                assert fourth.reply(stream).status == 503
                fourth.wait_closed()
                assert fourth.goaways[-1][1] == 0, "asked to go, not accused"
            first.request("GET", "/bytes/1")
            assert first.reply().status == 200, "those who are in stay in"
            assert "/count/third" not in server.probe.scopes
        wait_until(lambda: not server.on_loop(lambda: len(server.server.server_state.connections)), "all to leave")  # type: ignore[union-attr]
        with RawHttp1(server.port) as again:
            again.request("GET", "/bytes/1")
            assert again.reply().status == 200


def test_a_refused_connection_that_says_nothing_is_dropped_soon() -> None:
    with (
        listening(limits=without_eviction(max_connections=1, refused_seconds=0.3), refusal=busy) as server,
        RawHttp1(server.port) as first,
    ):
        first.request("GET", "/bytes/1")
        first.reply()
        with RawHttp1(server.port) as silent:
            assert silent.wait_closed() == b""


def test_more_connections_than_can_be_told_are_closed_at_once() -> None:
    with listening(limits=without_eviction(max_connections=1, max_refused=1), refusal=busy) as server:
        with RawHttp1(server.port) as first, RawHttp1(server.port) as second, RawHttp1(server.port) as third:
            first.request("GET", "/bytes/1")
            assert first.reply().status == 200
            assert third.wait_closed() == b""
            second.request("GET", "/bytes/1")
            assert second.reply().status == 503


def test_more_connections_than_allowed_are_closed_at_once() -> None:
    with listening(limits=without_eviction(max_connections=3)) as server:
        clients = [RawHttp1(server.port) for _ in range(3)]
        for client in clients:
            client.request("GET", "/bytes/1")
            client.reply()
        with RawHttp1(server.port) as late:
            assert late.wait_closed() == b""
        clients.pop().socket.close()
        wait_until(lambda: _answers(server.port), "room for another connection")
        for client in clients:
            client.socket.close()


def _answers(port: int) -> bool:
    with RawHttp1(port) as client:
        try:
            client.request("GET", "/bytes/1")
            return client.reply().status == 200
        except EOFError, ConnectionError:
            return False


def test_a_graceful_stop_completes_requests_and_closes_idle_connections() -> None:
    with listening() as server:
        with RawHttp1(server.port) as busy, RawHttp1(server.port) as idle, RawHttp1(server.port) as silent:
            idle.request("GET", "/bytes/1")
            idle.reply()
            busy.request("GET", "/gate/stop")
            wait_until(lambda: "/gate/stop" in server.probe.scopes, "the request to arrive")
            stopping = threading.Thread(target=server.stop)
            stopping.start()
            assert idle.wait_closed() == b""
            assert silent.wait_closed() == b""
            server.probe.gate("/gate/stop").set()
            assert busy.reply().body == b"through"
            assert busy.wait_closed() == b""
            stopping.join()


def test_both_protocols_on_one_port() -> None:
    with listening() as server, RawHttp1(server.port) as one, RawHttp2(server.port) as two:
        one.request("GET", "/bytes/10")
        stream = two.request("GET", "/bytes/20")
        assert len(one.reply().body) == 10
        assert len(two.reply(stream).body) == 20
