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

import aio_pika
import aiomqtt
import nats
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

from tests.support.ports import free_ports
from tests.support.programs.certificates import make_certificate
from tests.support.programs.foreign_programs import Program, accepts, installed, running

PASSWORD = "broker-pass@/1"
_ENCODED_PASSWORD = "broker-pass%40%2F1"


@dataclass
class Broker:
    port: int
    settings: dict[str, str]
    """The settings of a MinIO target."""
    receive: Callable[[], list[Any]]
    """A function that returns messages that it has not returned before."""
    program: Program | None = None
    tls_url: str = ""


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
def mqtt_broker(folder: Path) -> Iterator[Broker]:
    (port, tls_port), (certificate, key) = free_ports(2), make_certificate(folder)
    subprocess.run(
        [installed("mosquitto_passwd", "mosquitto"), "-c", "-b", folder / "users", "anvil", PASSWORD], check=True
    )
    (folder / "acl").write_text("user anvil\ntopic readwrite events\n")
    (folder / "conf").write_text(
        f"user {getpass.getuser()}\npassword_file {folder}/users\nacl_file {folder}/acl\nmax_queued_messages 10000\n"
        f"persistence true\npersistence_location {folder}/\nlistener {port} 127.0.0.1\nlistener {tls_port} 127.0.0.1\n"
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
def amqp_broker(folder: Path) -> Iterator[Broker]:
    (port, tls_port, epmd_port, node_port), (certificate, key) = free_ports(4), make_certificate(folder)
    (folder / "rabbitmq.conf").write_text(
        f"listeners.tcp.1 = 127.0.0.1:{port}\nlisteners.ssl.1 = 127.0.0.1:{tls_port}\ndefault_user = anvil\n"
        f"default_pass = {PASSWORD}\nssl_options.certfile = {certificate}\nssl_options.keyfile = {key}\n"
    )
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
    plain_url = f"amqp://anvil:{_ENCODED_PASSWORD}@127.0.0.1:{port}"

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
