"""Real NATS, RabbitMQ and Mosquitto servers on loopback, and librdkafka's mock Kafka cluster.

The real servers require a password, offer TLS, and keep the messages for `events` across a restart.
"""

from __future__ import annotations

import asyncio
import getpass
import json
import os
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import quote

import aio_pika
import aiomqtt
import nats
import trustme
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

from dataplane.notifications.brokers.connections import BrokerConnections
from dataplane.notifications.brokers.publisher import BrokerMessage
from tests.support.ports import free_ports
from tests.support.programs.certificates import make_certificate
from tests.support.programs.foreign_programs import Program, accepts, installed, running

PASSWORD = "broker-pass@/1"


@dataclass
class Broker:
    port: int
    settings: dict[str, str]
    """The settings of a MinIO target."""
    receive: Callable[[], list[Any]]
    """A function that returns messages that it has not returned before."""
    program: Program | None = None
    tls_url: str = ""


def publish(url: str, credential: str = PASSWORD, *, count: int = 1) -> None:
    """Publish messages over a new connection, as a node would."""

    async def run() -> None:
        connections = BrokerConnections()
        try:
            message = BrokerMessage("direct/k", "test", b'{"Key": "direct/k", "EventName": "test"}')
            await connections.publish(url, credential, [message] * count, timeout_seconds=30)
        finally:
            await connections.close()

    asyncio.run(run())


@contextmanager
def nats_broker(folder: Path) -> Iterator[Broker]:
    [port], (certificate, key) = free_ports(1), make_certificate(folder)
    (folder / "conf").write_text(
        f'listen: "127.0.0.1:{port}"\njetstream {{store_dir: "{folder}"}}\nallow_non_tls: true\n'
        f'tls {{cert_file: "{certificate}", key_file: "{key}"}}\nauthorization {{users: [{{user: anvil, '
        f'password: "{PASSWORD}", permissions: {{publish: {{deny: forbidden}}}}}}]}}\n'
    )

    async def receive() -> list[Any]:
        async with await nats.connect(f"nats://127.0.0.1:{port}", user="anvil", password=PASSWORD) as client:
            stream = client.jetstream()
            await stream.add_stream(name="events", subjects=["events"])
            state = (await stream.stream_info("events")).state
            found = [await stream.get_msg("events", state.first_seq + n) for n in range(state.messages)]
            if found:
                await stream.purge_stream("events", seq=state.last_seq + 1)
        return [json.loads(each.data or b"") for each in found]

    settings = {"ADDRESS": f"127.0.0.1:{port}", "SUBJECT": "events", "USERNAME": "anvil", "PASSWORD": PASSWORD}
    command = [installed("nats-server", "nats-server"), "-c", str(folder / "conf")]
    with running(command, {}, folder / "log", lambda: accepts(port)) as program:
        url = f"nats+tls://anvil@127.0.0.1:{port}/events?ca_file={certificate}"
        yield Broker(port, settings | {"JETSTREAM": "on"}, lambda: asyncio.run(receive()), program, url)


@contextmanager
def mqtt_broker(folder: Path, setting: str = "") -> Iterator[Broker]:
    (port, tls_port), (certificate, key) = free_ports(2), make_certificate(folder)
    subprocess.run(
        [installed("mosquitto_passwd", "mosquitto"), "-c", "-b", folder / "users", "anvil", PASSWORD], check=True
    )
    (folder / "acl").write_text("user anvil\ntopic readwrite events\n")
    (folder / "conf").write_text(
        f"user {getpass.getuser()}\npassword_file {folder}/users\nacl_file {folder}/acl\nmax_queued_messages 10000\n"
        f"persistence true\npersistence_location {folder}/\nlistener {port} 127.0.0.1\n{setting}\n"
        f"listener {tls_port} 127.0.0.1\n"
        f"certfile {certificate}\nkeyfile {key}\ncafile {certificate}\nrequire_certificate true\n"
    )

    async def receive() -> list[Any]:
        client = aiomqtt.Client(
            "127.0.0.1", port, username="anvil", password=PASSWORD, identifier="test", clean_session=False
        )
        async with client:
            await client.subscribe("events", qos=1)
        # The public iterator refuses to return buffered messages after a disconnect.
        return [json.loads(client._queue.get_nowait().payload) for _ in range(len(client.messages))]

    settings = {"BROKER": f"tcp://127.0.0.1:{port}", "TOPIC": "events", "USERNAME": "anvil", "PASSWORD": PASSWORD}
    command = [installed("mosquitto", "mosquitto"), "-c", str(folder / "conf")]
    with running(command, {}, folder / "log", lambda: accepts(tls_port)) as program:
        url = f"mqtts://anvil@127.0.0.1:{tls_port}/events?cert_file={certificate}&key_file={key}&ca_file={certificate}"
        yield Broker(port, settings | {"QOS": "1"}, lambda: asyncio.run(receive()), program, url)


@contextmanager
def amqp_broker(folder: Path, user: str = "anvil", password: str = PASSWORD) -> Iterator[Broker]:
    (port, tls_port, epmd_port, node_port), (certificate, key) = free_ports(4), make_certificate(folder)
    (folder / "rabbitmq.conf").write_text(
        f"listeners.tcp.1 = 127.0.0.1:{port}\nlisteners.ssl.1 = 127.0.0.1:{tls_port}\ndefault_user = {user}\n"
        f"default_pass = {password}\nssl_options.certfile = {certificate}\nssl_options.keyfile = {key}\n"
        f"ssl_options.cacertfile = {folder}/clients.pem\nssl_options.verify = verify_peer\n"
        "ssl_options.fail_if_no_peer_cert = false\nssl_cert_login_from = common_name\n"
        "auth_mechanisms.1 = PLAIN\nauth_mechanisms.2 = EXTERNAL\n"
    )
    (folder / "plugins").write_text("[rabbitmq_auth_mechanism_ssl].")
    authority = trustme.CA()
    authority.cert_pem.write_to_path(folder / "clients.pem")
    client = authority.issue_cert("localhost", common_name="anvil")
    client.private_key_and_cert_chain_pem.write_to_path(folder / "client.pem")
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(folder),
        "ERL_EPMD_ADDRESS": "127.0.0.1",
        "ERL_EPMD_PORT": str(epmd_port),
        # Unlike RabbitMQ's own variables, this also applies to the helper nodes that it starts.
        "ERL_FLAGS": "-start_epmd false -kernel inet_dist_use_interface {127,0,0,1} +S 1 +sbwt none",
        "RABBITMQ_NODENAME": "events@localhost",
        "RABBITMQ_DIST_PORT": str(node_port),
        "RABBITMQ_CONFIG_FILE": str(folder / "rabbitmq.conf"),
        "RABBITMQ_ENABLED_PLUGINS_FILE": str(folder / "plugins"),
        "RABBITMQ_MNESIA_BASE": str(folder / "data"),
        "RABBITMQ_LOG_BASE": str(folder),
    }
    plain_url = f"amqp://{user}:{quote(password, safe='')}@127.0.0.1:{port}"

    async def receive() -> list[Any]:
        found = []
        async with await aio_pika.connect(plain_url) as connection:
            channel = await connection.channel()
            queue = await channel.declare_queue("events", durable=True)
            await queue.bind(await channel.declare_exchange("bucket", "direct", durable=True), "events")
            while message := await queue.get(no_ack=True, fail=False):
                found.append(json.loads(message.body) | {"headers": message.headers, "type": message.content_type})
        return found

    settings = {"URL": plain_url, "EXCHANGE": "bucket", "EXCHANGE_TYPE": "direct", "ROUTING_KEY": "events"}
    server = ["/usr/lib/rabbitmq/bin/rabbitmq-server"]  # The wrapper on PATH switches to the system's account.
    with (
        running([installed("epmd", "rabbitmq-server")], environment, folder / "epmd.log", lambda: accepts(epmd_port)),
        running(server, environment, folder / "log", lambda: accepts(port) and accepts(tls_port)) as program,
    ):
        url = f"amqps://anvil@127.0.0.1:{tls_port}/?routing_key=events&ca_file={certificate}"
        yield Broker(port, settings | {"DURABLE": "on"}, lambda: asyncio.run(receive()), program, url)


@contextmanager
def kafka_broker(_folder: Path) -> Iterator[Broker]:
    owner = Producer({"test.mock.num.brokers": 2})
    cluster = owner.list_topics("events", timeout=30)
    port = cluster.brokers[1].port
    consumer = Consumer({"bootstrap.servers": f"127.0.0.1:{port}", "group.id": "test", "enable.auto.commit": False})
    consumer.assign([TopicPartition("events", each, OFFSET_BEGINNING) for each in cluster.topics["events"].partitions])

    def receive() -> list[Any]:
        return [json.loads(each.value() or b"") | {"key": each.key()} for each in consumer.consume(1000, 0.2)]

    try:
        yield Broker(port, {"BROKERS": f"127.0.0.1:{port}", "TOPIC": "events"}, receive)
    finally:
        consumer.close()


BROKERS = {"nats": nats_broker, "mqtt": mqtt_broker, "amqp": amqp_broker, "kafka": kafka_broker}
