"""Webhooks, brokers and remotes in the console: their test, their state and their last error."""

from __future__ import annotations

import html
import json
import re
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from operator import iadd
from pathlib import Path
from threading import Thread
from typing import Any

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver
from selenium.webdriver.support.select import Select

from tests.browser.test_bucket_settings import hidden
from tests.browser.test_console import admin_url, await_text, broken_rules
from tests.support.console_person import ConsolePerson
from tests.support.node_process import RunningNode
from tests.support.programs import brokers
from tests.support.programs.webhook_receiver import is_signed, webhook_receiver
from tests.support.waiting import wait_until

Add = Callable[..., str]
"""Creates a row of a model with a name, and returns the path of its pages."""


@pytest.fixture
def add(admin: ConsolePerson, tenant_id: str) -> Iterator[Add]:
    """The rows are deleted afterwards, because other tests share the overview."""
    paths = []

    def create(model: str, name: str, **fields: str) -> str:
        admin.post(f"control/{model}/add/", tenant=tenant_id, name=name, **fields)
        _, listing = admin.get(f"control/{model}/?q={name}")
        paths.append(re.findall(rf"(control/{model}/\d+/)change", listing)[-1])  # Messages above it have links too.
        return str(paths[-1])

    yield create
    for path in paths:
        admin.post(f"{path}delete/", post="yes")


@pytest.fixture(scope="module")
def tenant_admin(admin: ConsolePerson, node: RunningNode, tenant_id: str) -> ConsolePerson:
    fields = {"username": "dana", "password": "correct-horse-battery", "role": "TenantAdmin", "tenant": tenant_id}
    assert admin.post("control/adminuser/add/", **fields)[0] == 302
    return ConsolePerson(node, "dana", fields["password"])


def text_of(person: ConsolePerson, path: str) -> str:
    status, page = person.get(path)
    assert status == 200, page
    return html.unescape(page)


def subscribe(person: ConsolePerson, bucket: str, arn: str) -> str:
    """Add a notification rule, and return the page that follows."""
    url, typed = f"control/bucket/settings/{bucket}/events/", {"new-webhook": arn, "new-events": "s3:ObjectCreated:*"}
    assert person.post(url, what="form", **hidden(person.get(url)[1]), **typed)[0] == 302
    return text_of(person, url)


def test_a_failing_webhook_shows_its_error_until_it_recovers(
    admin: ConsolePerson, tenant_admin: ConsolePerson, add: Add, bucket: str, s3: Any
) -> None:
    with webhook_receiver([500] * 1000) as receiver:
        hook = add("webhook", bucket, url=f"{receiver.url}?token=hush")
        assert "State: untested" in text_of(admin, f"{hook}change/")
        saved = subscribe(tenant_admin, bucket, f"arn:aws:sns:us-east-1:default:{bucket}")
        assert ("the test event failed" in saved, "settings saved" in saved) == (True, False)
        for path in ("", "control/webhook/", f"{hook}change/"):
            assert f"127.0.0.1:{receiver.port} answered 500" in text_of(admin, path)
            page = text_of(tenant_admin, path)
            assert ("answered 500" in page, "hush" in page) == (True, False)
        task = f"the webhook default/{bucket}: 127.0.0.1:{receiver.port} answered 500"
        wait_until(lambda: task in text_of(admin, "metadata/taskrow/"), "the task names its webhook")
        assert "DeliveryError" not in text_of(admin, "metadata/taskrow/")
        assert tenant_admin.post(f"{hook}reset-secret/", sure="yes")[0] == 403

        receiver.answers.clear()
        s3.put_object(Bucket=bucket, Key="a", Body=b"")
        wait_until(lambda: "State: working" in text_of(admin, f"{hook}change/"), "a delivery ends the failure")
        assert "answered 500" not in text_of(tenant_admin, "")
    s3.put_object(Bucket=bucket, Key="b", Body=b"")
    wait_until(lambda: "Connection refused" in text_of(tenant_admin, ""), "a failed delivery is on the overview")


def test_a_person_tests_a_webhook_and_resets_its_secret(console: WebDriver, add: Add, bucket: str) -> None:
    with webhook_receiver([503]) as receiver:
        page = admin_url(console, add("webhook", bucket, url=receiver.url) + "change/")
        console.get(page)
        console.find_element(By.ID, "test").click()
        await_text(console, "State: failing")
        assert broken_rules(console) == []
        console.find_element(By.LINK_TEXT, "Reset the signing secret").click()
        await_text(console, "rejects them until")
        console.find_element(By.ID, "confirm").click()
        await_text(console, "Signing secret")
        secret = console.find_element(By.ID, "webhook-secret").text
        console.get(page)
        console.find_element(By.ID, "test").click()
        await_text(console, "passed the test")
        assert [is_signed(secret, header, body) for _, header, body in receiver.requests] == [False, True]


def test_a_person_cancels_a_waiting_message(console: WebDriver, admin: ConsolePerson, add: Add, bucket: str) -> None:
    hook = add("webhook", bucket, url="http://127.0.0.1:9/")
    admin.post(f"{hook}change/", url="http://127.0.0.1:9/", enabled="on", paused="on")
    subscribe(admin, bucket, f"arn:aws:sns:us-east-1:default:{bucket}")
    waiting = "metadata/taskrow/?state=waiting&kind=NotifyWebhook"
    wait_until(lambda: f"default/{bucket} is paused" in text_of(admin, waiting), "the test event waits")
    console.get(admin_url(console, waiting))
    console.find_element(By.XPATH, f"//tr[contains(., '{bucket} is paused')]//a").click()
    console.find_element(By.PARTIAL_LINK_TEXT, "Delete").click()
    await_text(console, "Its events are never delivered")
    console.find_element(By.ID, "confirm").click()
    await_text(console, "was deleted")
    assert f"default/{bucket} is paused" not in text_of(admin, waiting)


def test_a_broker_is_tested_and_receives_events(
    admin: ConsolePerson, node: RunningNode, add: Add, *, bucket: str, s3: Any, tmp_path: Path
) -> None:
    with brokers.nats_broker(tmp_path) as broker:
        broker.receive()  # This creates the stream.
        url = f"nats://anvil@127.0.0.1:{broker.port}/events"
        hook = add("webhook", bucket, url=url, credential="wrong-password")
        admin.post(f"{hook}test/")
        page = text_of(admin, f"{hook}change/")
        assert ("State: failing" in page, "wrong-password" in page) == (True, False)
        assert admin.post(f"{hook}change/", url=url, enabled="on", credential=brokers.PASSWORD)[0] == 302
        tested = node.manage("webhooks_test", "--tenant-name", "default", "--webhook-name", bucket, "--format", "json")
        assert json.loads(tested)["state"] == "working"
        assert "settings saved" in subscribe(admin, bucket, f"arn:minio:sqs::{bucket}:nats")
        s3.put_object(Bucket=bucket, Key="a", Body=b"")
        received: list[Any] = []
        wait_until(lambda: len(iadd(received, broker.receive())) > 1, "the event arrives")
    assert [each["EventName"] for each in received] == ["s3:TestEvent", "s3:ObjectCreated:Put"]


def test_a_remote_is_checked_when_it_is_saved(
    admin: ConsolePerson, tenant_admin: ConsolePerson, node: RunningNode, add: Add, tenant_id: str
) -> None:
    keys = {"region": node.region, "access_key": node.access_key, "secret_key": "wrong-secret"}
    status, page = admin.post("control/remote/add/", tenant=tenant_id, name="typo", url=node.url, **keys)
    assert (status, "rejects the key: SignatureDoesNotMatch" in page) == (200, True)
    remote = add("remote", "typo", url="http://127.0.0.1:9", **keys)
    assert "The remote default/typo is failing: http://127.0.0.1:9 does not answer" in text_of(tenant_admin, "")
    assert admin.post(f"{remote}change/", url=node.url, **keys | {"secret_key": node.secret_key})[0] == 302
    assert tenant_admin.post(f"{remote}test/")[0] == 302
    assert "State: working" in text_of(tenant_admin, f"{remote}change/")


def test_a_tenant_makes_a_remote_receive_only_a_few_questions_about_buckets(
    tenant_admin: ConsolePerson, add: Add, bucket: str
) -> None:
    paths = []

    class Store(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            paths.append(self.path.partition("?")[0])
            self.send_response_only(403)
            self.end_headers()

    names = ["..", "../admin", "other/key", *(f"far-{number}" for number in range(100))]
    rule = (
        "<Rule><Status>Enabled</Status><Destination><Bucket>arn:minio:replication::{}:{}</Bucket></Destination></Rule>"
    )
    document = (
        f"<ReplicationConfiguration>{''.join(rule.format(bucket, name) for name in names)}</ReplicationConfiguration>"
    )
    tab = f"control/bucket/settings/{bucket}/replication/"
    with ThreadingHTTPServer(("127.0.0.1", 0), Store) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        try:
            url = f"http://127.0.0.1:{server.server_port}"
            add("remote", bucket, url=url, region="us-east-1", access_key="access", secret_key="secret-key")
            paths.clear()
            assert tenant_admin.post(tab, seen=hidden(tenant_admin.get(tab)[1])["seen"], document=document)[0] == 400
        finally:
            server.shutdown()
    assert [path for path in paths if not path.startswith("/far-")] == []
    assert 0 < len(paths) <= 20


@pytest.mark.long
def test_a_person_replicates_to_a_remote(
    console: WebDriver, admin: ConsolePerson, node: RunningNode, add: Add, *, bucket: str, s3: Any
) -> None:
    def copies() -> list[str]:
        return [each["Key"] for each in s3.list_objects_v2(Bucket=far).get("Contents", [])]

    far, tab = f"{bucket}-far", f"control/bucket/settings/{bucket}/replication/"
    settings = {"url": node.url, "region": node.region, "access_key": node.access_key, "secret_key": node.secret_key}
    remote = add("remote", bucket, **settings)
    s3.put_object(Bucket=bucket, Key="old", Body=b"")
    console.get(admin_url(console, tab))
    Select(console.find_element(By.ID, "new-remote")).select_by_visible_text(f"The remote {bucket}")
    Select(console.find_element(By.ID, "new-existing")).select_by_visible_text("Yes")
    console.find_element(By.ID, "new-bucket").send_keys(far)
    console.find_element(By.NAME, "add").click()
    await_text(console, f"has no bucket '{far}'")
    assert broken_rules(console) == []
    s3.create_bucket(Bucket=far, ObjectLockEnabledForBucket=True)
    console.find_element(By.ID, "0-bucket").send_keys("\n")
    await_text(console, "settings saved")
    wait_until(lambda: copies() == ["old"], "the existing object is copied")

    assert f"stop replicating to it: {bucket}." in text_of(admin, f"{remote}delete/")
    admin.post(f"{remote}delete/", post="yes")
    assert f"{bucket} does not replicate to the remote {bucket}, which was deleted" in text_of(admin, "")
    remote = add("remote", bucket, **settings)
    assert "Save them again" in text_of(admin, f"{remote}change/")
    assert admin.post(tab, what="form", **hidden(admin.get(tab)[1]))[0] == 302
    assert "does not replicate" not in text_of(admin, "")

    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:*Object", "Resource": f"arn:aws:s3:::{far}/*"}
    s3.put_bucket_policy(Bucket=far, Policy=json.dumps({"Statement": [deny]}))
    s3.put_object(Bucket=bucket, Key="private-name", Body=b"")
    wait_until(lambda: "AccessDenied" in text_of(admin, ""), "the failed copy is on the overview")
    assert "private-name" not in text_of(admin, f"{remote}change/")
    s3.delete_bucket_policy(Bucket=far)
    s3.put_object(Bucket=bucket, Key="new", Body=b"")
    wait_until(lambda: "State: working" in text_of(admin, f"{remote}change/"), "a copy ends the failure")
    s3.delete_bucket_replication(Bucket=bucket)
