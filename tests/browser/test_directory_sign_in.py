"""People sign in to the console of a running node with their password in a real LDAP directory."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver

from tests.browser.test_console import await_text
from tests.browser.waiting import page_wait
from tests.support.node_process import running_node
from tests.support.programs.slapd import PASSWORD, running_slapd
from tests.support.tls import Authority

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def console_url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    authority = Authority(tmp_path_factory.mktemp("authority"))
    with running_slapd(tmp_path_factory.mktemp("slapd"), authority.ca) as slapd:
        slapd.add_group("ops", slapd.add_person("olga"))
        slapd.add_group("leads", slapd.add_person("lena"))
        slapd.add_person("nora")
        roles = {"SIGN_IN_ROLES": "ops=SuperAdmin,leads=TenantAdmin:default", "LDAPTLS_CACERT": str(authority.file)}
        with running_node(tmp_path_factory.mktemp("node"), workers=1, options=slapd.options | roles) as node:
            yield node.credentials["ANVIL_ADMIN_URL"]


def sign_in(browser: WebDriver, url: str, name: str, password: str = PASSWORD) -> None:
    browser.execute_cdp_cmd("Network.clearBrowserCookies", {})
    browser.get(url)
    browser.find_element(By.NAME, "username").send_keys(name)
    browser.find_element(By.NAME, "password").send_keys(f"{password}\n")


def test_directory_groups_decide_what_a_person_sees(browser: WebDriver, console_url: str) -> None:
    sign_in(browser, console_url, "olga")
    await_text(browser, "Last changes")
    browser.get(f"{console_url}control/adminuser/")
    await_text(browser, "olga")

    sign_in(browser, console_url, "lena")
    await_text(browser, "Stored")
    browser.get(f"{console_url}control/adminuser/")
    assert "olga" not in browser.page_source

    for name, password in (("olga", "wrong-password"), ("nora", PASSWORD)):
        sign_in(browser, console_url, name, password)
        page_wait(browser).until(lambda page: page.find_elements(By.CSS_SELECTOR, "[role=alert], .errornote"))
        browser.get(console_url)
        assert "/login/" in browser.current_url
