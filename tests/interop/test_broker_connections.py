"""Publishes to brokers that have limits, close the connection, or need another handshake than the default one."""

from __future__ import annotations

import itertools
import socket
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from socketserver import TCPServer
from typing import Any

import pytest

from dataplane.notifications.brokers.publisher import BrokerError
from tests.support.programs.brokers import amqp_broker, mqtt_broker, nats_broker, publish
from tests.support.programs.certificates import make_certificate


@contextmanager
def mock_server(serve: Callable[[socket.socket], object]) -> Iterator[str]:
    """Yield the address of a server that passes each connection to `serve` and then closes it."""

    def handle(connection: socket.socket, *_: object) -> Any:
        with suppress(OSError):
            serve(connection)

    with TCPServer(("127.0.0.1", 0), handle) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()


def test_nats_tries_every_server(tmp_path: Path) -> None:
    with (
        nats_broker(tmp_path) as broker,
        mock_server(socket.socket.close) as first,
        mock_server(socket.socket.close) as second,
    ):
        with pytest.raises(BrokerError) as caught:
            publish(f"nats://anvil@{first},{second}/events")
        assert first in str(caught.value)
        assert second in str(caught.value)
        publish(f"nats://anvil@{first},{second},127.0.0.1:{broker.port}/events")


@pytest.mark.parametrize("first_to_give_up", ["server", pytest.param("client", marks=pytest.mark.long)])
def test_nats_detects_a_server_that_expects_tls_first(tmp_path: Path, first_to_give_up: str) -> None:
    """The server is a mock, because `handshake_first` needs a newer NATS than Debian has."""
    certificate, key = make_certificate(tmp_path)
    context, lines = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), []
    context.load_cert_chain(certificate, key)
    attempts = itertools.count()

    def serve(connection: socket.socket) -> None:
        if next(attempts) == 0 and first_to_give_up == "server":
            return
        with context.wrap_socket(connection, server_side=True) as tls, tls.makefile("rb") as reader:
            tls.sendall(b'INFO {"tls_required": true, "max_payload": 1024}\r\n')
            for line in reader:
                lines.append(line)
                if line == b"PING\r\n":
                    tls.sendall(b"PONG\r\n")

    with mock_server(serve) as address:
        publish(f"nats+tls://{address}/events?ca_file={certificate}")
    assert sum(line.startswith(b"PUB events") for line in lines) == 1


@pytest.mark.parametrize(
    ("subject", "reason"),
    [("forbidden?jetstream=on", "permissions violation"), ("x" * 5000, "closed the connection")],
    ids=["denied", "disconnected"],
)
def test_nats_reports_why_no_confirmation_arrives(tmp_path: Path, subject: str, reason: str) -> None:
    with nats_broker(tmp_path) as broker, pytest.raises(BrokerError, match=reason):
        publish(f"nats://anvil@127.0.0.1:{broker.port}/{subject}")


@pytest.mark.parametrize(
    ("setting", "version", "reason"),
    [
        ("max_packet_size 100", "5", "closed the connection"),
        ("max_packet_size 100", "3.1.1", "closed the connection"),
        ("max_qos 0", "5", "closed the connection: QoS not supported"),
    ],
)
def test_mqtt_reports_a_disconnection(tmp_path: Path, setting: str, version: str, reason: str) -> None:
    with mqtt_broker(tmp_path, setting) as broker, pytest.raises(BrokerError, match=reason):
        publish(f"mqtt://anvil@127.0.0.1:{broker.port}/{'x' * 100}?version={version}")


def test_mqtt_reports_a_disconnection_during_the_handshake() -> None:
    with mock_server(lambda each: each.recv(1024)) as address, pytest.raises(BrokerError, match="closed the conn"):
        publish(f"mqtt://anvil@{address}/events")


def test_mqtt_respects_the_receive_maximum() -> None:
    """The server is a mock, because Mosquitto acknowledges each message before it reads the next."""
    received = bytearray()

    def serve(connection: socket.socket) -> None:
        connection.recv(1024)
        connection.sendall(bytes.fromhex("20 06 00 00 03 21 0002"))  # A CONNACK with a Receive Maximum of 2.
        while data := connection.recv(4096):
            received.extend(data)
            if received.count(b"direct/k") >= 2:
                connection.shutdown(socket.SHUT_WR)

    with mock_server(serve) as address, pytest.raises(BrokerError):
        publish(f"mqtt://anvil@{address}/events", count=10)
    assert received.count(b"direct/k") == 2


def test_mqtt_delivers_more_messages_than_the_receive_maximum(tmp_path: Path) -> None:
    with mqtt_broker(tmp_path, "max_inflight_messages 2") as broker:
        publish(broker.tls_url, count=50)


@pytest.mark.long
@pytest.mark.parametrize("user", ["anvil", "guest"])
def test_amqp_signs_in_as_guest_or_else_with_the_certificate(tmp_path: Path, user: str) -> None:
    """The broker has only one user, and the certificate names `anvil`."""
    with amqp_broker(tmp_path, user, "guest") as broker:
        url = broker.tls_url.replace("anvil@", "", 1)
        publish(f"{url}&mandatory=off&cert_file={tmp_path}/client.pem", "")
