"""A person at the console of a fresh node: signs in, makes a tenant, an app and a bucket, looks at the trail."""

from __future__ import annotations

import re
from contextlib import suppress
from pathlib import Path

import boto3
import pytest
from botocore.exceptions import ClientError
from selenium.common.exceptions import TimeoutException
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver
from selenium.webdriver.support.select import Select

from tests.browser.waiting import page_wait
from tests.support.node_process import RunningNode

PAGES = (
    "",
    "control/tenant/",
    "control/tenant/{tenant_id}/change/",
    "control/app/",
    "control/credential/",
    "control/app/access-check/",
    "control/grant/",
    "control/iamgroup/add/",
    "control/iamrole/add/",
    "control/iampolicy/add/",
    "control/bucket/",
    "control/bucket/add/",
    "control/bucket/objects/",
    "control/region/",
    "control/node/",
    "control/node/cluster/",
    "control/node/trace/",
    "control/node/usage/",
    "control/store/",
    "control/store/repair/",
    "control/store/1/change/",
    "control/adminuser/",
    "control/auditentry/",
    "metadata/taskrow/",
    "metadata/leaserow/",
)


UNSEEN_FIELDS = """
// Select2 hides the list that it replaces, and draws its search field as a part of its own box.
const fields = 'form[id$=_form] :is(input:not([type=hidden]), select, textarea, .select2)'
    + ':not(.select2-hidden-accessible, .select2-search__field)';
return [...document.querySelectorAll(fields)].filter(field => {
    const box = field.getBoundingClientRect(), style = getComputedStyle(field);
    const drawn = parseFloat(style.borderTopWidth) > 0 || style.backgroundColor !== 'rgba(0, 0, 0, 0)';
    return !drawn || box.width < 20 || box.left < 0 || box.right > document.documentElement.clientWidth;
}).map(field => field.name ?? field.className)
"""


PLAIN_LISTS = {"control/credential/", "control/grant/", "control/region/", "metadata/taskrow/", "metadata/leaserow/"}
"""Pages that have nothing which others have not."""
AXE = Path(__file__).parents[1] / "interop" / "node_modules" / "axe-core" / "axe.min.js"
BROKEN_RULES = """
const done = arguments[arguments.length - 1];
const places = rule => rule.nodes.slice(0, 3).map(node => node.target.join(' ')).join(', ');
axe.run({resultTypes: ['violations']}).then(
    found => done(found.violations.map(rule => `${rule.help}: ${places(rule)}`)), error => done([String(error)]));
"""


def broken_rules(browser: WebDriver) -> list[str]:
    """Of accessibility, on the page that is open."""
    assert AXE.exists(), f"{AXE} is missing: run `make test-slow`, which installs it"
    browser.execute_script(AXE.read_text())
    found: list[str] = browser.execute_async_script(BROKEN_RULES)
    return found


def admin_url(browser: WebDriver, path: str) -> str:
    return re.sub(r"/admin/.*", f"/admin/{path}", browser.current_url)


def fill(browser: WebDriver, **fields: str) -> None:
    for name, text in fields.items():
        element = browser.find_element(By.NAME, name)
        if element.tag_name == "select":
            Select(element).select_by_visible_text(text)
        else:
            element.send_keys(text)
    browser.find_element(By.NAME, "_save").click()


def await_text(browser: WebDriver, text: str) -> None:
    with suppress(TimeoutException):
        page_wait(browser).until(lambda page: text in page.find_element(By.TAG_NAME, "body").text)
        return
    pytest.fail(f"{browser.current_url} does not show {text!r}:\n{browser.find_element(By.TAG_NAME, 'body').text}")


@pytest.mark.long
def test_every_page_fits_the_screen_and_loads_all_it_names(
    console: WebDriver, tenant_id: str, request: pytest.FixtureRequest
) -> None:
    is_wide = request.node.callspec.params["browser"] == "desktop"
    for path in (page.format(tenant_id=tenant_id) for page in PAGES):
        console.get(admin_url(console, path))
        overflow = console.execute_script(
            "return document.documentElement.scrollWidth - document.documentElement.clientWidth"
        )
        assert overflow <= 0, f"/admin/{path} is {overflow} pixels wider than the screen"
        failed = console.execute_script(
            "return performance.getEntriesByType('resource').filter(e => e.responseStatus >= 400).map(e => e.name)"
        )
        assert failed == [], f"/admin/{path} names what is not there"
        elsewhere = console.execute_script(
            "return performance.getEntriesByType('resource').map(e => e.name)"
            ".filter(name => new URL(name).host !== location.host)"
        )
        assert elsewhere == [], f"/admin/{path} loads from other servers"
        assert console.execute_script(UNSEEN_FIELDS) == [], f"/admin/{path} has fields that cannot be seen"
        if is_wide and path not in PLAIN_LISTS:  # a phone's page has the same elements, and fewer of them
            assert broken_rules(console) == [], f"/admin/{path} is hard to use without a mouse or eyes"


def test_app_made_in_the_console_can_use_s3(
    console: WebDriver, node: RunningNode, request: pytest.FixtureRequest
) -> None:
    name = request.node.callspec.params["browser"]
    console.get(admin_url(console, "control/tenant/add/"))
    fill(console, name=f"tenant-{name}")
    await_text(console, f"tenant-{name}")
    console.get(admin_url(console, "control/app/add/"))
    fill(console, tenant=f"tenant-{name}", name="web")
    await_text(console, "shown only once")
    s3 = boto3.client(
        "s3",
        endpoint_url=node.url,
        region_name=node.region,
        aws_access_key_id=console.find_element(By.ID, "client-id").text,
        aws_secret_access_key=console.find_element(By.ID, "client-secret").text,
    )
    with pytest.raises(ClientError, match="AccessDenied"):
        s3.create_bucket(Bucket=f"bucket-{name}")
    console.get(admin_url(console, "control/grant/add/"))
    fill(console, app=f"tenant-{name}/web", action="*", resource="*")
    await_text(console, "tenant-")

    def created(_: WebDriver) -> bool:
        try:
            s3.create_bucket(Bucket=f"bucket-{name}")
        except ClientError as error:
            assert error.response["Error"]["Code"] == "AccessDenied"
            return False
        return True

    page_wait(console).until(created)
    console.get(admin_url(console, f"control/bucket/?q=bucket-{name}"))
    assert f"bucket-{name}" in console.find_element(By.ID, "result_list").text
    console.get(admin_url(console, "control/auditentry/"))
    await_text(console, "bucket.create")


def test_refused_name_is_explained_where_it_was_typed(console: WebDriver) -> None:
    console.get(admin_url(console, "control/region/add/"))
    fill(console, name="No Region")
    await_text(console, "No Region")
    assert console.find_element(By.NAME, "name").get_attribute("value") == "No Region"


def test_screen_readers_do_not_announce_icons(console: WebDriver) -> None:
    nodes = console.execute_cdp_cmd("Accessibility.getFullAXTree", {})["nodes"]
    names = {node["name"]["value"].strip() for node in nodes if "name" in node}
    assert "Overview" in names
    assert not {"lan", "lan Cluster", "dock_to_right"} & names
