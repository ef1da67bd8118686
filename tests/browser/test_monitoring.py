"""Finding a failed request by its ID, watching live requests, and the layout of these pages on a laptop and a phone."""

from __future__ import annotations

import json
import urllib.error
import urllib.request
from functools import partial
from typing import Any
from urllib.parse import urljoin

import pytest
from botocore.exceptions import ClientError
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.remote.webdriver import WebDriver

from anvil.client import AnvilError, Client
from tests.browser.test_console import admin_url, await_text
from tests.browser.waiting import page_wait
from tests.support.console_person import ConsolePerson
from tests.support.node_process import RunningNode
from tests.support.s3_node import App
from tests.support.waiting import wait_until

LOGS = "control/node/logs/"
BROKEN_WORDS = """
const walker = document.createTreeWalker(document.querySelector('#result_list tbody'), NodeFilter.SHOW_TEXT);
const found = [];
while (walker.nextNode()) for (const word of walker.currentNode.data.matchAll(/\\w+/g)) {
    const range = new Range();
    range.setStart(walker.currentNode, word.index);
    range.setEnd(walker.currentNode, word.index + word[0].length);
    if (range.getClientRects().length > 1) found.push(word[0]);
}
return found;
"""
HIDDEN_WIDTH = "const panel = document.querySelector('.anvil-trace'); return panel.scrollWidth - panel.clientWidth"


def failed(call: Any, **arguments: Any) -> str:
    with pytest.raises(ClientError) as caught:
        call(**arguments)
    return str(caught.value.response["ResponseMetadata"]["RequestId"])


def failed_url(url: str, header: str) -> str:
    with pytest.raises(urllib.error.HTTPError) as caught:
        urllib.request.urlopen(url)
    with caught.value as reply:
        return str(reply.headers[header])


@pytest.mark.parametrize("browser", ["phone"], indirect=True, ids=["narrow"])
def test_the_logs_find_any_failed_request_and_keep_no_secret(
    console: WebDriver, node: RunningNode, admin: ConsolePerson, s3: Any, bucket: str
) -> None:
    swapped = App(node.url, node.region, "my-secret-as-the-key", node.access_key).s3()
    root = App(node.url, node.region, node.access_key, node.secret_key)
    expired = s3.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "shared"}, ExpiresIn=-1)
    hook = {"tenant": "default", "name": "hook", "url": "ftp://127.0.0.1/my-secret-in-a-url"}
    with Client(node.url, node.access_key, node.secret_key) as native, pytest.raises(AnvilError) as caught:
        native.bucket(bucket).get("natively")
    expected = {
        failed(s3.head_object, Bucket=bucket, Key="basic training ü"): ("404", "NoSuchKey", "basic training ü"),
        failed(s3.put_bucket_policy, Bucket=bucket, Policy="{}"): ("400", "MalformedPolicy", "app:default/"),
        failed(swapped.list_buckets): ("403", "InvalidAccessKeyId"),
        failed(root.client("iam").get_user, UserName="nobody"): ("404", "NoSuchEntity"),
        failed(root.client("s3vectors").get_vector_bucket, vectorBucketName="missing"): ("404", "NotFound"),
        failed_url(f"{node.url}/_iceberg/v1/config?warehouse={bucket}", "x-amz-request-id"): ("GetConfig",),
        failed_url(expired, "x-amz-request-id"): ("shared", "xpire"),
        failed_url(urljoin(console.current_url, "/api/v1/tenants/"), "x-request-id"): ("401",),
        caught.value.request_id: ("NOT_FOUND", "NoSuchKey"),
        admin.request("/api/v1/webhooks/", **hook)[1]["request_id"]: ("400", "url", "user:"),
    }

    def page_of(request_id: str) -> str:
        page = admin.get(f"{LOGS}?text={request_id.lower()}")[1]
        return page.partition("A request failed")[2].partition("</td>")[0]

    for request_id, texts in expected.items():
        page = wait_until(partial(page_of, request_id), f"{texts} is stored")
        assert [text for text in texts if text not in page] == [], page
        assert "my-secret" not in page and "Signature=" not in page
    assert "A request failed" not in admin.get(LOGS)[1], "requests do not crowd out the nodes' messages"
    first = next(iter(expected))
    [line] = json.loads(admin.get(f"/api/v1/logs/?text={first}")[1])["results"]
    assert line["fields"]["operation"] == "HeadObject"
    assert "The specified key does not exist" in admin.get(f"control/app/access-check/?request_id={first}")[1]

    console.get(admin_url(console, f"{LOGS}?text={first}"))
    boxes = "return [...document.querySelectorAll('.anvil-label')].map(label => label.getClientRects().length)"
    assert set(console.execute_script(boxes)) == {1}


@pytest.mark.parametrize("browser", ["desktop"], indirect=True)
def test_live_requests_follow_the_filter_the_search_and_the_session(console: WebDriver, s3: Any, bucket: str) -> None:
    def listed() -> str:
        return console.find_element(By.ID, "trace-lines").text

    def send_until_listed(key: str) -> None:
        def is_listed(_: WebDriver) -> bool:
            s3.put_object(Bucket=bucket, Key=f"{key} {'long' * 30}", Body=b"text")
            failed(s3.get_object, Bucket=bucket, Key=f"{key} is absent")
            return key in listed()

        page_wait(console).until(is_listed)

    console.get(admin_url(console, "control/node/trace/"))
    console.find_element(By.ID, "trace-switch").click()
    send_until_listed("first")
    page_wait(console).until(lambda _: "PutObject" in listed() and "GetObject" in listed())
    assert console.execute_script(HIDDEN_WIDTH) == 0
    search = console.find_element(By.ID, "trace-search")
    search.send_keys("nosuchkey ABSENT")
    assert ("PutObject" in listed(), "GetObject" in listed()) == (False, True)
    search.send_keys(Keys.CONTROL, "a", Keys.NULL, Keys.DELETE)

    status = console.find_element(By.NAME, "status")
    status.send_keys("x")
    await_text(console, "give a status as 404")
    status.send_keys(Keys.BACKSPACE, "2")
    page_wait(console).until(lambda _: "first" not in listed())
    send_until_listed("second")
    assert "GetObject" not in listed()

    console.execute_cdp_cmd("Network.clearBrowserCookies", {})
    await_text(console, "Your session has ended.")


@pytest.mark.parametrize("browser", ["desktop"], indirect=True)
def test_the_audit_trail_is_filtered_and_breaks_no_words(console: WebDriver, admin: ConsolePerson) -> None:
    for name in ("audited", "filtered-out"):
        assert admin.request("/api/v1/tenants/", name=name)[0] == 201
    console.get(admin_url(console, "control/auditentry/"))
    assert console.execute_script(BROKEN_WORDS) == []
    console.find_element(By.XPATH, "//*[normalize-space(text())='Filters']").click()
    page_wait(console).until(lambda page: page.find_element(By.NAME, "tenant").is_displayed())
    console.find_element(By.NAME, "created_at_from").send_keys("2020-01-01")
    console.find_element(By.NAME, "tenant").send_keys("audited", Keys.ENTER)
    page_wait(console).until(lambda page: "tenant=audited" in page.current_url)
    await_text(console, "tenant.create")
    assert "filtered-out" not in console.find_element(By.ID, "result_list").text
