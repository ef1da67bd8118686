"""Compares events with those of a real MinIO, and delivers them to brokers, including through an outage."""

from __future__ import annotations

import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import cache
from itertools import chain
from pathlib import Path
from typing import Any

import pytest

from dataplane.notifications.brokers.publisher import BrokerError
from tests.support.node_process import RunningNode, running_node
from tests.support.programs.brokers import BROKERS, Broker, publish
from tests.support.programs.foreign_programs import accepts
from tests.support.programs.other_stores import OtherStore, minio_server, program
from tests.support.programs.webhook_receiver import webhook_receiver
from tests.support.waiting import wait_until

Brokers = Callable[[str], Broker]
REQUEST_FIELDS = {
    "eventTime",
    "sequencer",
    "versionId",
    "principalId",
    "sourceIPAddress",
    "host",
    "userAgent",
    "x-amz-id-2",
    "x-amz-request-id",
    "x-minio-deployment-id",
    "x-minio-origin-endpoint",
}


@pytest.fixture(scope="module")
def brokers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Brokers]:
    with ExitStack() as stack:

        @cache
        def start(kind: str) -> Broker:
            broker = stack.enter_context(BROKERS[kind](tmp_path_factory.mktemp(kind)))
            assert broker.receive() == []  # This creates the stream, session or queue.
            return broker

        yield start


def variables(targets: dict[str, dict[str, str]]) -> dict[str, str]:
    return {
        f"MINIO_NOTIFY_{kind.upper()}_{name}_PRIMARY": value
        for kind, settings in targets.items()
        for name, value in (settings | {"ENABLE": "on"}).items()
    }


def store_of(node: RunningNode) -> OtherStore:
    return OtherStore(node.url, node.access_key, node.secret_key, node.region)


def mc(store: OtherStore, home: Path, *arguments: str) -> int:
    alias = store.url.replace("//", f"//{store.access_key}:{store.secret_key}@")
    return subprocess.run(
        [program("mc"), *arguments], env={"HOME": str(home), "MC_HOST_s": alias}, check=False
    ).returncode


def collect(broker: Broker, prefix: str, count: int) -> list[Any]:
    """Wait for `count` different events whose key has the prefix."""
    found = {}

    def is_complete() -> bool:
        for each in broker.receive():
            if each["Key"].startswith(prefix):
                found[each["Key"], each["EventName"], str(each.get("Records"))] = each
        return len(found) >= count

    wait_until(is_complete, f"{count} events from {broker.settings.keys()}", 120)
    return list(found.values())


def comparable(value: Any) -> Any:
    """Sort messages and fields, and reduce the values that differ between any two requests to their types."""
    if isinstance(value, list):
        return sorted(map(comparable, value), key=str)
    if not isinstance(value, dict):
        return value
    names = sorted(value.keys() - {"content-length"})  # MinIO sometimes adds the length of its response.
    return {name: type(value[name]) if name in REQUEST_FIELDS else comparable(value[name]) for name in names}


@pytest.mark.parametrize(
    ("kind", "refusal"),
    [
        ("nats", "permissions violation"),
        ("mqtt", "Not authorized"),
        pytest.param("amqp", "no queue is bound", marks=pytest.mark.long),
    ],
)
def test_tls_credentials_and_refusals(
    brokers: Brokers, kind: str, refusal: str, caplog: pytest.LogCaptureFixture
) -> None:
    url = brokers(kind).tls_url
    caplog.set_level("DEBUG")
    publish(url)
    with pytest.raises(BrokerError, match=r"(?i)authoriz|refused") as caught:
        publish(url, "broker-pass-wrong")
    with pytest.raises(BrokerError, match="CERTIFICATE_VERIFY_FAILED"):
        publish(url.partition("ca_file")[0])
    with pytest.raises(BrokerError, match=refusal):
        publish(url.replace("events", "forbidden", 1))
    assert "broker-pass" not in caplog.text + str(caught.value)
    assert len(collect(brokers(kind), "direct/", 1)) == 1


def test_kafka_uses_only_allowed_advertised_addresses(brokers: Brokers) -> None:
    url = f"kafka://127.0.0.1:{brokers('kafka').port}/events"
    with pytest.raises(BrokerError, match=r"advertises 127\.0\.0\.1:\d+, which"):
        publish(url, "")
    publish(f"{url}?advertised=127.0.0.1:*&compression=gzip", "")
    assert [each["key"] for each in collect(brokers("kafka"), "direct/", 1)] == [b"direct/k"]


def make_nine_events(store: OtherStore, home: Path, kinds: list[str]) -> None:
    s3, key = store.s3(), {"Bucket": "photos", "Key": "a b/é+~*.txt"}
    s3.create_bucket(Bucket="photos")
    for kind in kinds:
        assert mc(store, home, "event", "add", "s/photos", f"arn:minio:sqs::PRIMARY:{kind}") == 0
    rule = ("s/photos", "arn:minio:sqs::PRIMARY:webhook")
    assert mc(store, home, "event", "add", *rule) == 1
    assert mc(store, home, "event", "add", "--ignore-existing", *rule) == 0
    s3.put_object(Bucket="photos", Key="empty")
    s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
    s3.put_object(**key, Body=b"abc", ContentType="text/plain", Metadata={"my-k_e2y": "V"}, CacheControl="no-cache")
    s3.copy_object(Bucket="photos", Key="copy", CopySource=key)
    s3.put_object_tagging(**key, Tagging={"TagSet": [{"Key": "x", "Value": "y"}]})
    s3.delete_object_tagging(**key)
    upload = key | {"UploadId": s3.create_multipart_upload(**key)["UploadId"]}
    etag = s3.upload_part(**upload, PartNumber=1, Body=b"x")["ETag"]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"ETag": etag, "PartNumber": 1}]})
    s3.delete_object(**key)
    s3.put_object(Bucket="photos", Key="last", Body=b"1")
    s3.delete_object(Bucket="photos", Key="copy")
    assert mc(store, home, "event", "rm", "--force", "s/photos") == 0


@pytest.mark.parametrize("kinds", [["nats"], pytest.param(["mqtt", "amqp"], marks=pytest.mark.long)], ids="-".join)
def test_same_variables_and_commands_give_the_same_events(brokers: Brokers, tmp_path: Path, kinds: list[str]) -> None:
    with webhook_receiver() as receiver:
        targets = {kind: brokers(kind).settings for kind in kinds}
        targets["webhook"] = {"ENDPOINT": receiver.url, "AUTH_TOKEN": "webhook-token"}

        def observe(store: OtherStore) -> Any:
            receiver.messages.clear()
            make_nine_events(store, tmp_path, list(targets))
            wait_until(lambda: len(receiver.messages) >= 9, "all events")
            received = {kind: collect(brokers(kind), "photos/", 9) for kind in kinds}
            for record in (each["Records"][0] for each in chain(receiver.messages, *received.values())):
                assert record.pop("awsRegion") == record["requestParameters"].pop("region")  # MinIO's is empty.
            return comparable(received | {"webhook": receiver.messages})

        with minio_server(tmp_path, variables(targets)) as minio:
            expected = observe(minio)
        with running_node(tmp_path / "anvil", workers=1, options=variables(targets)) as node:
            assert observe(store_of(node)) == expected
        assert receiver.authorizations == {"Bearer webhook-token"}


@pytest.mark.long
def test_every_event_arrives_after_an_outage_during_1000_writes(brokers: Brokers, tmp_path: Path) -> None:
    """The mock Kafka cluster cannot be restarted, so it stays up."""
    options = variables({kind: brokers(kind).settings for kind in BROKERS}) | {"LOG_LEVEL": "debug"}
    programs = [each for kind in BROKERS if (each := brokers(kind).program)]
    with running_node(tmp_path, workers=1, options=options) as node:
        s3 = store_of(node).s3()
        s3.create_bucket(Bucket="outage")
        rules = [{"QueueArn": f"arn:minio:sqs::PRIMARY:{kind}", "Events": ["s3:ObjectCreated:*"]} for kind in BROKERS]
        s3.put_bucket_notification_configuration(
            Bucket="outage", NotificationConfiguration={"QueueConfigurations": rules}
        )
        s3.put_object(Bucket="outage", Key="before")
        for kind in BROKERS:
            collect(brokers(kind), "outage/before", 1)
        for each in programs:
            each.end()
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda number: s3.put_object(Bucket="outage", Key=f"k{number}"), range(1000)))
        failures = [f":{brokers(kind).port} did not confirm" for kind in BROKERS if brokers(kind).program]
        wait_until(lambda: all(each in node.log.read_text() for each in failures), "failed deliveries")
        for each in programs:
            each.start_again()
        wait_until(lambda: all(accepts(brokers(kind).port) for kind in BROKERS), "the brokers", 120)
        node.manage("tasks_requeue", "--kind", "PublishEvents", "--waiting")  # This skips the rest of the backoff.
        for kind in BROKERS:
            keys = {message["Key"] for message in collect(brokers(kind), "outage/k", 1000)}
            assert keys == {f"outage/k{number}" for number in range(1000)}
    assert "broker-pass" not in node.log.read_text()
