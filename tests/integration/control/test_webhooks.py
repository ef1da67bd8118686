"""Webhooks: made and changed by commands, and what the data plane sees of them."""

from __future__ import annotations

import io
import json
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from django.core.management import CommandError, call_command
from django.db import DatabaseError, connection, transaction

from anvil_durability.server_keys.wrapped_columns import WRAPPED_TABLES
from anvil_site.configuration.minio_variables import SERVER_MODE_VARIABLE
from anvil_site.node.features.access.rest_tokens import clean_up
from anvil_site.node.features.buckets.minio_targets import provision_targets, record_targets
from control import deployment
from control.deployment import Deployment, RegionalServices
from control.directory.subscriptions import bucket_ids_with, open_webhook, subscribed_buckets
from control.models import AuditEntry, Node, Tenant, Webhook
from control.services.accounts import tenants, webhooks
from control.services.buckets import bucket_documents, buckets
from control.services.origin import AuditOrigin
from control.services.topology import node_lifecycle, nodes, regions
from dataplane.contracts.buckets import DocumentKind
from dataplane.crypto.keys import KeyRing
from dataplane.errors import AlreadyExists, InvalidArgument
from dataplane.tasks.registry import TaskPostponed

URL = "https://example.com/events"


@pytest.fixture(autouse=True)
def installed(key_ring: KeyRing, regional: RegionalServices, tenant: Tenant) -> Iterator[None]:
    deployment.install(Deployment(key_ring, regional))
    yield
    deployment.install(None)


def run(verb: str, *arguments: str) -> Any:
    output = io.StringIO()
    call_command(f"webhooks_{verb}", *arguments, "--format", "json", stdout=output)
    return json.loads(output.getvalue())


def test_commands_lead_it_through_its_life(key_ring: KeyRing) -> None:
    named = ("--tenant-name", "acme", "--webhook-name", "hook")
    secret = run("create", *named, "--url", URL)["secret"]
    row = Webhook.objects.get()
    opened = open_webhook(row.pk, key_ring)
    assert opened is not None
    assert (opened.url, opened.secret) == (URL, secret)
    assert run("disable", *named)["enabled"] is False
    assert open_webhook(row.pk, key_ring) is None
    assert run("enable", *named)["enabled"] is True
    assert run("set_url", *named, "--url", "http://10.0.0.1:8080")["url"] == "http://10.0.0.1:8080"
    fresh = run("reset_secret", *named)["secret"]
    opened = open_webhook(row.pk, key_ring)
    assert opened is not None
    assert opened.secret == fresh != secret
    assert [run("show", *named)] == run("list", "--tenant-name", "acme")
    assert run("delete", *named) == {"deleted": "acme/hook"}
    assert open_webhook(row.pk, key_ring) is None
    audited = AuditEntry.objects.filter(target="acme/hook").order_by("pk").values_list("action", flat=True)
    assert [action.removeprefix("webhook.") for action in audited] == [
        "create", "update", "update", "update", "reset_secret", "delete",
    ]  # fmt: skip
    assert secret not in str(list(AuditEntry.objects.values_list("before", "after")))


@pytest.mark.parametrize(
    ("url", "reason"),
    [
        ("ftp://example.com", "must begin with http"),
        ("example.com/events", "must begin with http"),
        ("https:///events", "names no host"),
        ("http://user:password@example.com", "user name or password"),
        ("amqp://user:secret@mq/?exchange=x", r"'amqp://\*\*\*@mq/': it must not contain a password"),
        pytest.param("amqp://mq/?routing_key=" + "%C3%A9" * 128, "routing_key has 256 bytes", id="routing key"),
        ("amqp://mq/?exchange=a*b", "exchange allows at most 127"),
        ("nats://broker/a.*", "without spaces or wildcards"),
        ("mqtt://broker/a?retain=on", "'retain' is unknown"),
        ("kafka://broker/a?ca_file=ca.pem", "needs TLS"),
        ("http://example.com:99999", "no URL"),
        ("http://exämple.com", "printable ASCII"),
        ("http://example.com/\r\nX-Header: 1", "printable ASCII"),
        ("http://example.com/#here", "fragment"),
        ("http://example.com/" + "a" * 2000, "2000 characters"),
    ],
)
def test_urls_that_cannot_be(tenant: Tenant, key_ring: KeyRing, origin: AuditOrigin, url: str, reason: str) -> None:
    with pytest.raises(InvalidArgument, match=reason):
        webhooks.create(tenant, "hook", url, key_ring=key_ring, origin=origin)
    assert not Webhook.objects.exists()


def test_a_stored_long_routing_key_does_not_prevent_a_start(
    tenant: Tenant, key_ring: KeyRing, origin: AuditOrigin
) -> None:
    url = "amqp://user@mq/?routing_key=" + "a" * 256
    webhooks.create(tenant, "hook", url[:-1], key_ring=key_ring, origin=origin)
    Webhook.objects.update(url=url, sealed_url=None, url_key_id="")
    assert webhooks.ensure(tenant, "hook", url, "password", key_ring=key_ring, origin=origin).has_credential


def test_names_are_a_tenants_own(tenant: Tenant, key_ring: KeyRing, origin: AuditOrigin) -> None:
    webhooks.create(tenant, "hook", URL, key_ring=key_ring, origin=origin)
    with pytest.raises(AlreadyExists):
        webhooks.create(tenant, "hook", URL, key_ring=key_ring, origin=origin)
    other = tenants.create("other", origin=origin)
    webhooks.create(other, "hook", URL, key_ring=key_ring, origin=origin)
    tenants.delete(other, origin=origin)
    assert [str(row) for row in Webhook.objects.all()] == ["acme/hook"]


@pytest.mark.usefixtures("region")
def test_subscribed_buckets_come_with_their_tenants_webhooks(
    tenant: Tenant, key_ring: KeyRing, origin: AuditOrigin, regional: RegionalServices
) -> None:
    hook = webhooks.create(tenant, "hook", URL, key_ring=key_ring, origin=origin).webhook
    off = webhooks.create(tenant, "off", URL, key_ring=key_ring, origin=origin).webhook
    webhooks.update(off, enabled=False, origin=origin)
    silent, telling = (
        buckets.create(
            name, tenant_id=tenant.pk, region=regional.region, object_lock=False, origin=origin, regional=regional
        )
        for name in ("silent", "telling")
    )
    bucket_documents.put(telling, DocumentKind.NOTIFICATION, "[]", origin=origin)
    assert bucket_ids_with(DocumentKind.NOTIFICATION, regional.region) == [telling.pk]
    [found] = subscribed_buckets([silent.pk, telling.pk])
    assert (found.bucket.name, found.document, dict(found.webhooks)) == ("telling", "[]", {"hook": hook.pk})


def test_a_credential_is_sealed_and_never_shown(origin: AuditOrigin, tmp_path: Path) -> None:
    named, file = ("--webhook-name", "queue"), tmp_path / "password"
    file.write_text("broker-password\n")
    shown = [run("create", *named, "--url", "mqtts://user@broker/a", "--credential-file", str(file))]
    shown += [run("reset_secret", *named), run("list"), list(AuditEntry.objects.values())]
    rotated = KeyRing("k2", {"k1": b"1" * 32, "k2": b"2" * 32})
    row = webhooks.reset_secret(Webhook.objects.get(), key_ring=rotated, origin=origin).webhook
    assert webhooks.decrypt_credential(row, key_ring=rotated) == "broker-password"
    assert "broker-password" not in str([shown, bytes(row.sealed_credential or b"")])
    assert shown[0]["minio_arn"] == "arn:minio:sqs::queue:mqtt"
    assert run("set_credential", *named, "--none")["has_credential"] is False


@pytest.mark.parametrize(
    ("url", "same", "others"),
    [
        ("https://a.test/x", "https://A.test:443/y?z", ["https://b.test/x", "https://a.test:8/x", "http://a.test:443"]),
        (
            "kafka+tls://u@a,b/t",
            "kafka+tls://u@b,a:9092/other?compression=gzip",
            ["kafka://u@a,b/t", "kafka+tls://u@a,b,c/t", "kafka+tls://u@a,b/t?tls_verify=off"],
        ),
    ],
)
def test_a_credential_does_not_follow_the_url_to_another_server(
    url: str, same: str, others: list[str], key_ring: KeyRing, tmp_path: Path
) -> None:
    named, file = "--webhook-name=hook", tmp_path / "token"
    file.write_text("first")
    run("create", named, "--url", url, f"--credential-file={file}")
    for other in others:
        with pytest.raises(CommandError, match=r"another server.*--credential-file"):
            run("set_url", named, "--url", other)
    assert run("show", named)["url"] == url
    assert run("set_url", named, "--url", same)["has_credential"]
    file.write_text("second")
    run("set_url", named, "--url", others[0], f"--credential-file={file}")
    assert webhooks.decrypt_credential(Webhook.objects.get(), key_ring=key_ring) == "second"
    assert not run("set_url", named, "--url", url, "--no-credential")["has_credential"]


def test_urls_that_older_versions_audit_are_redacted() -> None:
    urls = {
        "https://a.test:8/services/SECRET": "https://a.test:8/***",
        "HTTP://[::1]?token=SECRET@b": "HTTP://[::1]/***",
        "nats://SECRET@a,b/events": "nats://***@a,b/events",
        "http://a.test/": "http://a.test/",
    }
    assert {url: Webhook(url=url).redacted_url for url in urls} == urls

    def insert_entries() -> None:
        with connection.cursor() as cursor:
            cursor.executemany(
                "INSERT INTO control_auditentry (actor, action, target, tenant, reason, request_id, before, after) "
                "VALUES ('user:ada', 'webhook.update', 'acme/hook', 'acme', '', '', %s, %s)",
                [[json.dumps({"url": url, "name": "hook"})] * 2 for url in urls],
            )

    call_command("migrate", "control", "0034", verbosity=0)
    insert_entries()
    call_command("migrate", "control", verbosity=0)
    insert_entries()
    stored = AuditEntry.objects.filter(action="webhook.update").order_by("pk").values_list("before", "after")
    assert [*stored] == [({"url": url, "name": "hook"},) * 2 for url in urls.values()] * 2


TARGET = {"MINIO_NOTIFY_WEBHOOK_ENABLE_A": "on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT_A": URL}


@dataclass(frozen=True)
class Cluster:
    tenant: Tenant
    key_ring: KeyRing
    origin: AuditOrigin

    def register(self, name: str, version: str = "0.5.0") -> Node:
        """Register a node in a region of its own."""
        regions.ensure(f"region-{name}", origin=self.origin)
        return nodes.register_node(name, region=f"region-{name}", origin=self.origin, version=version)

    def start(self, name: str, environment: dict[str, str]) -> None:
        record_targets(environment, self.register(name))
        provision_targets(environment, self.tenant, key_ring=self.key_ring, origin=self.origin)


@pytest.fixture
def cluster(tenant: Tenant, key_ring: KeyRing, origin: AuditOrigin) -> Cluster:
    return Cluster(tenant, key_ring, origin)


def enabled() -> list[str]:
    return [row.name for row in Webhook.objects.filter(enabled=True)]


def test_a_target_is_disabled_when_the_last_node_drops_it(cluster: Cluster) -> None:
    webhooks.create(cluster.tenant, "own", URL, key_ring=cluster.key_ring, origin=cluster.origin)
    for name, environment in (("a", TARGET), ("b", TARGET), ("c", {}), ("a", {})):
        cluster.start(name, environment)
    cluster.start("b", {"MINIO_NOTIFY_WEBHOOK_ENABLE_A": "on"})  # A mistake in the settings is no removal.
    assert enabled() == ["A:webhook", "own"]
    cluster.start("b", {})
    assert enabled() == ["own"]
    target = Webhook.objects.get(name="A:webhook").pk
    with pytest.raises(TaskPostponed, match="No node has the variables"):
        open_webhook(target, cluster.key_ring)
    cluster.start("b", TARGET | {"MINIO_NOTIFY_WEBHOOK_ENABLE_A": "off"})
    assert open_webhook(target, cluster.key_ring) is None
    cluster.start("c", TARGET)
    assert open_webhook(target, cluster.key_ring) is not None
    node_lifecycle.remove(Node.objects.get(node_id="c"), origin=cluster.origin)
    assert enabled() == ["own"]


@pytest.mark.parametrize("is_rolled_back", [False, True])
def test_a_node_of_an_older_release_may_define_any_target(cluster: Cluster, is_rolled_back: bool) -> None:
    if is_rolled_back:
        cluster.start("old", {})
    cluster.register("old", "0.4.0")
    cluster.start("new", TARGET)
    cluster.start("new", {})
    assert enabled() == ["A:webhook"]
    cluster.start("old", {})
    assert enabled() == []


@pytest.mark.parametrize("url", ["https://a.test/T0KEN", "https://a.test?key=T0KEN", "nats://T0KEN@broker/events"])
def test_a_token_in_a_url_is_stored_in_plain_text_only_for_older_nodes(cluster: Cluster, url: str) -> None:
    def stored() -> str:
        return str([*Webhook.objects.values(), *AuditEntry.objects.values()])

    old = cluster.register("old", "0.4.0")
    run("create", "--webhook-name=first", "--url", url)
    clean_up(is_embedded=False)
    assert Webhook.objects.get().url == url
    cluster.register(old.node_id)
    run("create", "--webhook-name=second", "--url", url)
    assert stored().count("T0KEN") == 1
    clean_up(is_embedded=False)
    assert "T0KEN" not in stored()
    for row in Webhook.objects.all():
        opened = open_webhook(row.pk, cluster.key_ring)
        assert opened is not None and opened.url == url == run("show", f"--webhook-name={row.name}")["url"]
    with pytest.raises(DatabaseError, match="cannot read the data"), transaction.atomic():
        cluster.register(old.node_id, "0.4.0")


def test_a_url_opens_without_the_previous_server_key(tenant: Tenant, origin: AuditOrigin) -> None:
    old, new = {"old": b"1" * 32}, {"new": b"2" * 32}
    hook = webhooks.create(tenant, "hook", URL, key_ring=KeyRing("old", old), origin=origin).webhook
    [table] = (each for each in WRAPPED_TABLES if each.model is Webhook)
    table.rewrap_page(KeyRing("new", old | new), None, 10)
    opened = open_webhook(hook.pk, KeyRing("new", new))
    assert opened is not None and opened.url == URL


def test_a_url_whose_key_is_lost_can_be_replaced(tenant: Tenant, key_ring: KeyRing, origin: AuditOrigin) -> None:
    webhooks.create(tenant, "hook", URL, key_ring=KeyRing("lost", {"lost": b"0" * 32}), origin=origin)
    assert run("show", "--webhook-name=hook")["url"] == "https://example.com/***"
    run("set_url", "--webhook-name=hook", "--url", URL)
    assert webhooks.decrypt_url(Webhook.objects.get(), key_ring=key_ring) == URL


def test_targets_follow_the_environment(
    key_ring: KeyRing, origin: AuditOrigin, cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    def start(**changes: str) -> Webhook:
        settings = {"ENABLE": "on", "ADDRESS": "broker", "SUBJECT": "events", "TOKEN": "first"} | changes
        environment = {f"MINIO_NOTIFY_NATS_{name}": value for name, value in settings.items()}
        cluster.start("a", environment | {SERVER_MODE_VARIABLE: "1"})
        return Webhook.objects.get()

    webhooks.update(start(), paused=True, origin=origin)
    entries = AuditEntry.objects.count()
    assert start().paused, "a restored copy must not start to send"
    assert AuditEntry.objects.count() == entries
    assert webhooks.decrypt_credential(start(TOKEN="second"), key_ring=key_ring) == "second"
    assert webhooks.decrypt_credential(start(TOKEN="second", ADDRESS="moved"), key_ring=key_ring) == "second"
    assert not start(ENABLE="off").enabled
    monkeypatch.setitem(sys.modules, "nats", None)
    with pytest.raises(InvalidArgument, match=r"MINIO_NOTIFY_NATS_ENABLE.*anvil-store\[nats\]"):
        start()


@pytest.mark.parametrize("has_tenant", [True, False])
def test_only_anvil_server_refuses_unusable_targets(
    has_tenant: bool, tenant: Tenant, key_ring: KeyRing, origin: AuditOrigin, caplog: pytest.LogCaptureFixture
) -> None:
    owner, prefix = tenant if has_tenant else None, "MINIO_NOTIFY_WEBHOOK_"
    environment = {f"{prefix}ENABLE_{name}": "on" for name in "ABC"}
    environment |= {f"{prefix}ENDPOINT_B": "http:///no-host", f"{prefix}ENDPOINT_C": "http://receiver.test"}
    with pytest.raises(InvalidArgument, match="ENDPOINT_A"):
        provision_targets(environment | {SERVER_MODE_VARIABLE: "1"}, owner, key_ring=key_ring, origin=origin)
    provision_targets(environment, owner, key_ring=key_ring, origin=origin)
    warned = [vars(record)["variable"] for record in caplog.records if "is ignored" in record.message]
    assert warned == [f"{prefix}ENABLE_{name}" for name in ("AB" if has_tenant else "ABC")]
    assert [row.name for row in Webhook.objects.all()] == (["C:webhook"] if has_tenant else [])
