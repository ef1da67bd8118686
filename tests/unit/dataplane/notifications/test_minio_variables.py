"""Translates MinIO's notification variables, and reports those that have no effect."""

from __future__ import annotations

import pytest

from dataplane.errors import InvalidArgument
from dataplane.notifications.minio_variables import PREFIX, read_targets


def environment(kind: str, settings: str) -> dict[str, str]:
    return {f"{PREFIX}{kind}_{name}": value for name, value in (each.split("=") for each in settings.split())}


@pytest.mark.parametrize(
    ("kind", "settings", "expected"),
    [
        ("WEBHOOK", "ENABLE=on ENDPOINT=http://a:b@app/e", ("_:webhook", "http://app/e", "Basic YTpi")),
        ("WEBHOOK", "ENABLE_a=off ENDPOINT_a=http://app", ("a:webhook", "", "")),
        (
            "KAFKA",
            "ENABLE=on BROKERS=a:1,b:2 TOPIC=t TLS=on SASL=on SASL_USERNAME=u SASL_PASSWORD=p SASL_MECHANISM=sha512",
            ("_:kafka", "kafka+tls://u@a:1,b:2/t?advertised=*&sasl=scram-sha-512", "p"),
        ),
        (
            "AMQP",
            "ENABLE_TYPE_A=on URL_TYPE_A=amqps://u:p%40@mq/v EXCHANGE_TYPE_A=x",
            ("TYPE_A:amqp", "amqps://u@mq/v?exchange=x&durable=off", "p@"),
        ),
        ("NATS", "ENABLE=true ADDRESS=n:1 SUBJECT=a.b TOKEN=t", ("_:nats", "nats://n:1/a.b", "t")),
        ("NATS", "ENABLE=on ADDRESS=n:1 SUBJECT=a TLS_HANDSHAKE_FIRST=on", ("_:nats", "nats+tls://n:1/a", "")),
        ("MQTT", "ENABLE=on BROKER=ssl://m:1 TOPIC=/a/b", ("_:mqtt", "mqtts://m:1//a/b?version=3.1.1", "")),
    ],
)
def test_translation(kind: str, settings: str, expected: tuple[str, str, str]) -> None:
    [target], ignored = read_targets(environment(kind, settings))
    assert (target.name, target.url, target.credential) == expected
    assert not ignored


def test_variables_without_effect_are_reported() -> None:
    unused = environment("WEBHOOK", "CLIENT_CERT=c TYPO=1 ENDPOINT_B=http://b") | environment("REDIS", "ENABLE=on")
    _, ignored = read_targets(environment("WEBHOOK", "ENABLE=on ENDPOINT=http://a") | unused)
    assert ignored.keys() == unused.keys()


@pytest.mark.parametrize("settings", ["ENABLE=on", "ENABLE=on BROKER=ws://u:secret@m TOPIC=t"])
def test_an_unusable_target_names_its_variable(settings: str) -> None:
    with pytest.raises(InvalidArgument, match="MINIO_NOTIFY_MQTT_BROKER") as caught:
        read_targets(environment("MQTT", settings))
    assert "secret" not in str(caught.value)


def test_the_codec_is_read_under_the_name_that_minio_reads() -> None:
    settings = {"ENABLE": "on", "BROKERS": "kafka:9092", "TOPIC": "events", "PRODUCER_COMPRESSION_CODEC": "gzip"}
    [target], ignored = read_targets({f"MINIO_NOTIFY_KAFKA_{name}_A": value for name, value in settings.items()})
    assert "compression=gzip" in target.url
    assert not ignored
