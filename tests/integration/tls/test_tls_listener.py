"""TLS connections to a worker's servers: handshakes, limits, flow control, closing and draining."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import ssl
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
import requests
import uvloop

from anvil_http.limits import ListenerLimits
from anvil_http.multiplexer import mux_protocol
from anvil_http.tls.handshakes import TlsSettings
from anvil_site.node.processes import http_servers
from anvil_site.tls.certificate import load_certificate
from anvil_site.tls.directory import read_key_pair
from tests.support.listener import App, pattern
from tests.support.node_process import ROOT
from tests.support.requests.raw_http1 import RawHttp1
from tests.support.tls import Authority
from tests.support.waiting import wait_until

MIB = 1 << 20
VERSIONS = [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3]
PARTIAL_HELLO = b"\x16\x03\x01\x02\x00\x01"


class Listener:
    """A TLS port that is served in a thread."""

    def __init__(self, folder: Path, limits: ListenerLimits, *, console: bool) -> None:
        self.authority, self.app = Authority(folder), App()
        self.authority.issue(folder)
        context = load_certificate(read_key_pair(folder)).context
        listening = socket.create_server(("127.0.0.1", 0))
        self.port = listening.getsockname()[1]
        self.url = f"https://127.0.0.1:{self.port}"
        self._servers = http_servers.HttpServers(drain_seconds=100)
        protocol = None if console else mux_protocol(limits)
        self._servers.add(self.app, listening.detach(), protocol=protocol, tls=TlsSettings(lambda: context, limits))
        self._stopping: Future[None] = Future()
        self._thread = ThreadPoolExecutor(1)
        self._served = self._thread.submit(uvloop.run, self._serve())

    async def _serve(self) -> None:
        serving = asyncio.create_task(self._servers.serve())
        await asyncio.wrap_future(self._stopping)
        await self._servers.drain()
        await serving

    def stop(self) -> None:
        if not self._stopping.done():
            self._stopping.set_result(None)
        self._thread.shutdown()
        self._served.result()

    def connect(self, version: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3, *alpn: str) -> Any:
        """Return a client that treats an end without close_notify as an error."""
        client, context = RawHttp1(self.port), self.authority.client_context(version)
        context.set_alpn_protocols(alpn)
        context.options &= ~ssl.OP_IGNORE_UNEXPECTED_EOF
        client.socket = context.wrap_socket(client.socket, server_hostname="localhost", suppress_ragged_eofs=False)
        return client


Listen = Callable[..., Listener]


@pytest.fixture
def listen(tmp_path_factory: pytest.TempPathFactory, caplog: pytest.LogCaptureFixture) -> Iterator[Listen]:
    with contextlib.ExitStack() as stack:

        def start(*, console: bool = False, **limits: Any) -> Listener:
            listener = Listener(tmp_path_factory.mktemp("tls"), ListenerLimits(**limits), console=console)
            stack.callback(listener.stop)
            return listener

        yield start
    assert not [record for record in caplog.get_records("call") if record.levelname in ("WARNING", "ERROR")]


@pytest.mark.parametrize("version", VERSIONS)
def test_bodies_of_any_size_arrive_intact(listen: Listen, version: ssl.TLSVersion) -> None:
    with listen().connect(version, "h2", "http/1.1") as client:
        assert client.socket.selected_alpn_protocol() == "http/1.1"
        for size in (0, 1, 16_384, 16_385, 65_537, 3 * MIB + 1):
            client.request("PUT", "/echo", f"Content-Length: {size}\r\n", pattern(size))
            assert client.reply().body == pattern(size)
        client.request("GET", f"/bytes/{2 * MIB}", "Connection: close\r\n")
        assert client.reply().body == pattern(2 * MIB)
        assert client.socket.recv(1) == b""


@pytest.mark.parametrize("piece_bytes", [1, MIB])
def test_a_request_between_the_handshake_and_a_half_close_is_answered(listen: Listen, piece_bytes: int) -> None:
    listener, incoming, outgoing = listen(), ssl.MemoryBIO(), ssl.MemoryBIO()
    tls = listener.authority.client_context().wrap_bio(incoming, outgoing, server_hostname="localhost")
    with RawHttp1(listener.port) as client:
        client.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

        def flush() -> None:
            while piece := outgoing.read(piece_bytes):
                client.send(piece)

        while tls.version() is None:
            try:
                tls.do_handshake()
            except ssl.SSLWantReadError:
                flush()
                incoming.write(client.socket.recv(MIB))
        tls.write(b"GET /bytes/100 HTTP/1.1\r\nHost: test\r\n\r\n")
        with pytest.raises(ssl.SSLWantReadError):
            tls.unwrap()
        flush()
        incoming.write(client.wait_closed())
    assert tls.read(MIB).endswith(pattern(100))


def test_an_early_403_reaches_a_client_that_sends_its_whole_body_first(listen: Listen) -> None:
    listener = listen()
    for headers in ({}, {"Connection": "close"}):
        response = requests.put(
            f"{listener.url}/refuse", data=bytes(32 * MIB), headers=headers, verify=str(listener.authority.file)
        )
        assert (response.status_code, response.text) == (403, "no")


def test_a_refused_upload_is_discarded_only_up_to_a_limit(listen: Listen) -> None:
    with listen(tls_linger_bytes=MIB).connect() as client:
        with pytest.raises((ssl.SSLError, ConnectionError)):
            client.request("PUT", "/refuse", f"Content-Length: {64 * MIB}\r\n", bytes(64 * MIB))
        assert client.reply().status == 403


def test_a_client_that_stops_reading_holds_back_the_response_and_is_dropped(listen: Listen) -> None:
    listener, path = listen(stall_seconds=0.2), f"/bytes/{1024 * MIB}"
    with listener.connect() as client:
        client.request("GET", path)
        assert wait_until(lambda: listener.app.probe.ended.get(path), "the download ends") == "ClientGone"
        assert listener.app.probe.sent[path] < 32 * MIB


def test_an_upload_waits_for_the_application(listen: Listen) -> None:
    listener = listen()
    with listener.connect() as client:
        client.socket.settimeout(0.3)
        client.request("PUT", "/slow", f"Content-Length: {256 * MIB}\r\n")
        with pytest.raises(TimeoutError):
            for _ in range(256):
                client.send(bytes(MIB))
    listener.app.probe.gate("/slow").set()


def test_a_damaged_record_ends_the_upload(listen: Listen) -> None:
    listener = listen()
    with listener.connect() as client:
        client.request("PUT", "/count", "Content-Length: 20\r\n", b"half")
        wait_until(lambda: listener.app.probe.received, "the upload begins")
        os.write(client.socket.fileno(), b"\x17\x03\x03\x00\x21" + bytes(33))
        wait_until(lambda: listener.app.probe.ended.get("/count#body") == "disconnected", "the upload fails")


def test_a_client_with_only_weak_ciphers_receives_an_alert(listen: Listen) -> None:
    listener = listen()
    context = listener.authority.client_context(ssl.TLSVersion.TLSv1_2)
    context.set_ciphers("ECDHE-ECDSA-AES128-SHA256")
    with RawHttp1(listener.port) as client, pytest.raises(ssl.SSLError, match="ALERT_HANDSHAKE_FAILURE"):
        context.wrap_socket(client.socket, server_hostname="localhost")


@pytest.mark.parametrize(("limit", "sent"), [("first_bytes_seconds", b""), ("header_seconds", PARTIAL_HELLO)])
def test_an_unfinished_handshake_times_out(listen: Listen, limit: str, sent: bytes) -> None:
    with RawHttp1(listen(**{"first_bytes_seconds": 600, "header_seconds": 600, limit: 0.1}).port) as client:
        client.send(sent)
        assert client.wait_closed() == b""


def test_a_console_connection_without_a_request_times_out(listen: Listen, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http_servers, "FIRST_REQUEST_SECONDS", 0.1)
    with listen(console=True).connect() as client, pytest.raises((ssl.SSLError, ConnectionError)):
        client.socket.recv(1)


def test_the_oldest_silent_connection_makes_room(listen: Listen) -> None:
    listener = listen(max_handshakes=2, max_connections=1, first_bytes_seconds=600)
    with RawHttp1(listener.port) as oldest, RawHttp1(listener.port), listener.connect() as client:
        client.request("GET", "/health")
        assert client.reply().status == 200
        assert oldest.wait_closed() == b""


def test_a_drain_does_not_wait_for_handshakes_or_idle_clients(listen: Listen) -> None:
    listener = listen(last_request_seconds=0.1, header_seconds=600, first_bytes_seconds=600)
    with RawHttp1(listener.port) as silent, RawHttp1(listener.port) as stalled, listener.connect() as idle:
        stalled.send(PARTIAL_HELLO)
        idle.request("GET", "/health")
        assert idle.reply().status == 200
        started = time.monotonic()
        listener.stop()
        assert time.monotonic() - started < 15
        assert silent.wait_closed() == stalled.wait_closed() == idle.wait_closed() == b""


OUTGOING = """
import pathlib, sys, urllib.request, requests
from anvil_site.tls.directory import trust_authorities

trust_authorities(pathlib.Path(sys.argv[1]))
for url in sys.argv[2:]:
    for get in (urllib.request.urlopen, requests.get):
        try:
            get(url).close()
            print("trusted")
        except OSError as error:
            print("untrusted" if "CERTIFICATE_VERIFY_FAILED" in str(error) else error)
"""


def test_outgoing_connections_trust_added_and_existing_authorities_and_no_others(
    listen: Listen, tmp_path: Path
) -> None:
    added, existing, _unknown = listeners = listen(), listen(), listen()
    added.authority.trust_in(tmp_path)
    environ = os.environ | dict.fromkeys(("SSL_CERT_FILE", "REQUESTS_CA_BUNDLE"), str(existing.authority.file))
    command = [sys.executable, "-c", OUTGOING, str(tmp_path), *(f"{each.url}/health" for each in listeners)]
    output = subprocess.check_output(command, cwd=ROOT, env=environ, text=True)
    assert output.split() == ["trusted"] * 4 + ["untrusted"] * 2
