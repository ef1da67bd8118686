"""People sign in through a real OpenID Connect provider, with HTTPS on the provider, the console and S3."""

from __future__ import annotations

import json
import uuid
import zipfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urljoin

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver
from selenium.webdriver.remote.webelement import WebElement
from selenium.webdriver.support.select import Select

from tests.browser.test_console import PAGES, await_text
from tests.browser.test_objects import await_names
from tests.browser.waiting import page_wait
from tests.support.ports import free_ports
from tests.support.programs.oidc_provider import PASSWORD, OidcProvider, oidc_provider
from tests.support.tls import Authority, TlsNode, running_tls_node
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

OBJECTS = "/admin/control/bucket/objects"
_FETCH = """
const [url, form, done] = arguments;
const headers = { 'X-CSRFToken': document.cookie.match(/anvil_csrf=(\\w+)/)[1] };
fetch(url, form ? { method: 'POST', headers, body: new URLSearchParams(form) } : {})
  .then(async (reply) => done([reply.status, await reply.text()]), (error) => done([0, String(error)]));
"""


@dataclass(frozen=True)
class Company:
    node: TlsNode
    provider: OidcProvider
    console_url: str

    def hire(self, name: str, *groups: str) -> str:
        """Add a person whom no other test knows, and return their name."""
        name = f"{name}-{uuid.uuid4().hex[:4]}"
        self.provider.set_person(name, *groups)
        return name


@pytest.fixture(scope="module")
def company(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Company]:
    folder, address = tmp_path_factory.mktemp("company"), f"127.0.0.1:{free_ports(1)[0]}"
    authority, console_url = Authority(folder), f"https://{address}"
    with oidc_provider(folder, authority.ca, console_url) as provider:
        options = provider.options | {
            "ADMIN_LISTEN_ADDR": address,
            "ADMIN_TRUSTED_ORIGINS": console_url,
            "SIGN_IN_ROLES": "ops=SuperAdmin,leads=TenantAdmin:default,staff=Member:default",
        }
        with running_tls_node(folder, authority=authority, options=options) as node:
            yield Company(node, provider, console_url)


def find(browser: WebDriver, selector: str, by: str = By.CSS_SELECTOR) -> WebElement:
    """Wait for an element on a fully loaded page, and check that the page fits the screen."""
    waiting = page_wait(browser)
    element = waiting.until(lambda page: page.find_element(by, selector), f"{selector} did not appear")
    waiting.until(lambda page: page.execute_script("return document.readyState") == "complete")
    assert browser.execute_script("const page = document.documentElement; return page.scrollWidth <= page.clientWidth")
    return element


def fetch(browser: WebDriver, url: str, **form: str) -> Any:
    """Return the status and text of a GET, or of a POST if there are form fields, in the browser's session."""
    return browser.execute_async_script(_FETCH, url, form or None)


def sign_in(browser: WebDriver, company: Company, name: str, url: str = "") -> None:
    browser.execute_cdp_cmd("Network.clearBrowserCookies", {})
    browser.get(url or company.console_url)
    find(browser, "Sign in with Example ID", By.LINK_TEXT).click()
    find(browser, "[name=login]").send_keys(name)
    assert browser.current_url.startswith(company.provider.url)
    find(browser, "[name=password]").send_keys(f"{PASSWORD}\n")
    find(browser, "[name=csrfmiddlewaretoken]")


def invite(browser: WebDriver, company: Company, bucket: str, folder: str) -> str:
    """Give read and write access to a folder as an administrator would, and return the invitation link."""
    sign_in(browser, company, company.hire("olga", "ops"), f"{company.console_url}{OBJECTS}/{bucket}/?prefix={folder}")
    find(browser, "Give access", By.PARTIAL_LINK_TEXT).click()
    Select(find(browser, "#recipient-type")).select_by_value("invitation")
    assert find(browser, "#folder").get_attribute("value") == folder
    find(browser, "[value=read-write]").click()
    find(browser, "#recipient").send_keys("Bea\n")
    return find(browser, "#invitation-link").text


def test_an_invited_user_can_access_only_the_shared_folder(
    browser: WebDriver, company: Company, tmp_path: Path
) -> None:
    s3, bucket, other = company.node.s3(), f"team-{uuid.uuid4().hex[:6]}", f"board-{uuid.uuid4().hex[:6]}"
    for name in (bucket, other):
        s3.create_bucket(Bucket=name)
    shared = {"2026/budget.csv": b"item,cost\n", "2026/q1/notes.txt": b"On track."}
    hidden = [(bucket, "hr/budget-salaries.txt"), (bucket, "reports-old/salaries.txt"), (other, "reports/salaries.txt")]
    for key, body in shared.items():
        s3.put_object(Bucket=bucket, Key=f"reports/{key}", Body=body)
    for name, key in hidden:
        s3.put_object(Bucket=name, Key=key, Body=b"confidential")

    sign_in(browser, company, company.hire("bea", "staff"), invite(browser, company, bucket, "reports/"))
    find(browser, "//button[.='Accept invitation']", By.XPATH).click()
    find(browser, f"{bucket}/reports/", By.LINK_TEXT).click()
    await_names(browser, ["2026/"])

    (tmp_path / "Budget März.txt").write_text("Draft")
    find(browser, "#files").send_keys(str(tmp_path / "Budget März.txt"))
    await_names(browser, ["2026/", "Budget März.txt"])
    assert s3.get_object(Bucket=bucket, Key="reports/Budget März.txt")["Body"].read() == b"Draft"

    find(browser, "#search").send_keys("budget")
    await_names(browser, ["2026/budget.csv", "Budget März.txt"])

    browser.get(company.console_url)  # A member with one folder starts there.
    browser.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path)})
    find(browser, "tbody [data-action=zip]").click()
    wait_until(lambda: zipfile.is_zipfile(tmp_path / "2026.zip"), "the folder is downloaded", pause_seconds=0.1)
    with zipfile.ZipFile(tmp_path / "2026.zip") as archive:
        assert {name: archive.read(name) for name in archive.namelist()} == shared

    assert fetch(browser, f"{OBJECTS}/{bucket}/object/?key=reports/2026/budget.csv")[0] == 200
    for name, key in hidden:
        assert_unreachable(browser, name, key)
    query = "print(Tenant.objects.get(name='default').pk)"
    tenant_id = int(company.node.process.manage("shell", "--verbosity=0", "--command", query))
    for path in (
        f"{OBJECTS}/{bucket}/access/",
        "/api/v1/buckets/",
        *(f"/admin/{page.format(tenant_id=tenant_id)}" for page in PAGES),
    ):
        status, text = fetch(browser, path)
        leads_to_own_files = status == 200 and f"{OBJECTS}/{bucket}/?prefix=reports" in text
        assert (status in (403, 404) or leads_to_own_files) and other not in text, path


def assert_unreachable(browser: WebDriver, bucket: str, key: str) -> None:
    base, folder = f"{OBJECTS}/{bucket}/", key.partition("/")[0] + "/"
    for page in (f"?prefix={folder}", f"?prefix={folder}&as=app:root", f"object/?key={key}"):
        assert fetch(browser, base + page)[0] in (403, 404), page
    for page in ("", "?q=sala", "search/?q=sala", "?prefix=reports", f"?prefix=reports/../{folder}"):
        status, text = fetch(browser, base + page)
        assert status in (200, 403, 404) and "salaries" not in text, page
    assert fetch(browser, f"{base}zip/", items=json.dumps([{"folder": folder}]))[0] in (403, 404)
    browser.get(urljoin(browser.current_url, f"{base}download/?key={key}"))  # This may redirect to the S3 port.
    assert "AccessDenied" in browser.page_source or fetch(browser, browser.current_url)[0] in (403, 404)
    browser.back()


def test_provider_groups_map_to_console_roles(browser: WebDriver, company: Company) -> None:
    def statuses() -> list[int]:
        return [fetch(browser, f"/admin/control/{page}/")[0] for page in ("adminuser", "app")]

    for group, expected in (("staff", [403, 403]), ("leads", [403, 200]), ("ops", [200, 200])):
        name = company.hire(group, "staff", group)
        sign_in(browser, company, name)
        assert statuses() == expected
    company.provider.set_person(name, "alumni")
    sign_in(browser, company, name)
    await_text(browser, "is in no group that may use the console (groups: alumni)")


def test_the_password_form_works_while_the_provider_is_frozen(browser: WebDriver, company: Company) -> None:
    credentials = company.node.process.credentials
    with company.provider.program.frozen():
        browser.get(company.console_url)
        find(browser, "#provider-sign-in").click()
        await_text(browser, f"The identity provider {company.provider.url} is unavailable")
        find(browser, "[name=username]").send_keys(credentials["ANVIL_ADMIN_USER"])
        find(browser, "[name=password]").send_keys(credentials["ANVIL_ADMIN_PASSWORD"] + "\n")
        find(browser, "a[href='/admin/control/bucket/']")
