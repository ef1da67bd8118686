"""Debian's Chromium, headless, against the console of a real node; each test at desktop and at phone width."""

from __future__ import annotations

import functools
import itertools
import re
import shutil
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import boto3
import pytest
from selenium import webdriver
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.remote.webdriver import WebDriver

from tests.browser.waiting import DEADLINE_SECONDS, page_wait
from tests.support.console_person import ConsolePerson
from tests.support.node_process import RunningNode, running_node
from tests.support.programs.cut_relay import CutRelay, cut_relay

WIDTHS = {"desktop": (1280, 900), "phone": (390, 844)}
"""A browser keeps its size: ChromeDriver sets it again after each navigation, which would undo a test's change."""
QUIET_FLAGS = (
    "--headless",
    "--no-sandbox",  # the tests may run as root
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
)
_BUCKET_NUMBERS = itertools.count()


@pytest.fixture(scope="session")
def network() -> Iterator[CutRelay]:
    """The browser's way to the S3 port. Who cuts it mends it."""
    with cut_relay() as relay:
        yield relay


@pytest.fixture(scope="session")
def node(tmp_path_factory: pytest.TempPathFactory, network: CutRelay) -> Iterator[RunningNode]:
    options = {"PUBLIC_API_ADDR": network.url}
    with running_node(tmp_path_factory.mktemp("console"), workers=1, options=options) as started:
        network.target_port = started.port
        yield started


@pytest.fixture(scope="session")
def tenant_id(admin: ConsolePerson) -> str:
    """The ID of the tenant `default`."""
    _, page = admin.get("control/tenant/?q=default")
    return str(re.findall(r"/tenant/(\d+)/change/", page)[0])


@pytest.fixture(scope="session")
def s3(node: RunningNode) -> Any:
    return boto3.client(
        "s3",
        endpoint_url=node.url,
        region_name=node.region,
        aws_access_key_id=node.credentials["AWS_ACCESS_KEY_ID"],
        aws_secret_access_key=node.credentials["AWS_SECRET_ACCESS_KEY"],
    )


@pytest.fixture
def bucket(s3: Any) -> str:
    """A new versioned bucket."""
    name = f"b-{next(_BUCKET_NUMBERS):010}"
    s3.create_bucket(Bucket=name)
    s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
    return name


def pytest_itemcollected(item: pytest.Item) -> None:
    """Mark the repetition of a task at phone width as long. The layout of every page is checked at both widths."""
    if item.name.endswith("[phone]") and not item.name.startswith("test_every_page_fits"):
        item.add_marker(pytest.mark.long)


@pytest.fixture(scope="session")
def chromium(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[str], WebDriver]]:
    """Return the browser of a width. Tests share it, because starting one costs several seconds of CPU time."""
    with ExitStack() as running:
        yield functools.cache(lambda width: running.enter_context(_start(width, tmp_path_factory.mktemp("profile"))))


class _Chromium(webdriver.Chrome):
    def get(self, url: str) -> None:
        """Load a page. ChromeDriver can take the end of the previous navigation for that of this one."""
        super().get(url)
        page_wait(self).until(lambda _: self.execute_script("return document.readyState") == "complete")

    def refresh(self) -> None:
        """Load the page again. ChromeDriver can return before it has, as when the page objects to being left."""
        began = self.execute_script("return performance.timeOrigin")
        super().refresh()
        is_reloaded = "return performance.timeOrigin !== arguments[0] && document.readyState === 'complete'"
        page_wait(self).until(lambda _: self.execute_script(is_reloaded, began))


def _start(width_name: str, profile: Path) -> WebDriver:
    program, driver = shutil.which("chromium"), shutil.which("chromedriver")
    if program is None or driver is None:
        pytest.fail("chromium and chromedriver are needed: apt-get install chromium chromium-driver")
    width, height = WIDTHS[width_name]
    options = webdriver.ChromeOptions()
    options.binary_location = program
    options.accept_insecure_certs = True  # HTTPS servers in tests have a temporary authority.
    for flag in (*QUIET_FLAGS, f"--user-data-dir={profile}", f"--window-size={width},{height}"):
        options.add_argument(flag)
    # Chromium's window has a minimum width, but the emulated screen does not.
    # With touch, two quick clicks of a test would be one double tap, whose second half the dialogs ignore.
    screen = {"width": width, "height": height, "pixelRatio": 1, "mobile": False, "touch": False}
    options.add_experimental_option("mobileEmulation", {"deviceMetrics": screen})
    started = _Chromium(options=options, service=Service(driver))
    started.set_page_load_timeout(DEADLINE_SECONDS)
    started.set_script_timeout(DEADLINE_SECONDS)
    return started


@pytest.fixture(params=sorted(WIDTHS))
def browser(request: pytest.FixtureRequest, chromium: Callable[[str], WebDriver]) -> Iterator[WebDriver]:
    """A new tab without cookies or stored data."""
    shared = chromium(request.param)
    [blank] = shared.window_handles
    shared.switch_to.new_window("tab")
    yield shared
    for tab in set(shared.window_handles) - {blank}:
        shared.switch_to.window(tab)
        origin = "://".join(urlsplit(shared.current_url)[:2])
        shared.get("about:blank")
        shared.execute_cdp_cmd("Storage.clearDataForOrigin", {"origin": origin, "storageTypes": "local_storage"})
        shared.close()
    shared.switch_to.window(blank)
    shared.execute_cdp_cmd("Network.clearBrowserCookies", {})
    shared.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "default"})


@pytest.fixture(scope="session")
def admin(node: RunningNode) -> ConsolePerson:
    """The administrator of the first start. Tests share the session, because a sign-in costs a second of CPU time."""
    return ConsolePerson(node, node.credentials["ANVIL_ADMIN_USER"], node.credentials["ANVIL_ADMIN_PASSWORD"])


@pytest.fixture
def console(browser: WebDriver, node: RunningNode, admin: ConsolePerson) -> WebDriver:
    """A browser on the first page, in the administrator's session. A test must not sign out of it."""
    url = node.credentials["ANVIL_ADMIN_URL"]
    for cookie in admin.cookies:
        attributes = {"httpOnly": cookie.has_nonstandard_attr("HttpOnly"), "path": cookie.path, "url": url}
        browser.execute_cdp_cmd("Network.setCookie", {"name": cookie.name, "value": cookie.value, **attributes})
    browser.get(url)
    assert "Last changes" in browser.page_source
    return browser
