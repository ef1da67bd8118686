"""A user sets up a second factor in Chromium, signs out, and signs in with a code."""

from __future__ import annotations

import time
from uuid import uuid4

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.remote.webdriver import WebDriver

from tests.browser.test_console import admin_url, await_text, broken_rules
from tests.support.console import PASSWORD
from tests.support.console_person import ConsolePerson
from tests.support.node_process import RunningNode
from tests.support.programs.oathtool import totp_code
from tests.support.ways.scene import Administrator


def expect_page(browser: WebDriver, text: str) -> None:
    await_text(browser, text)
    assert browser.execute_script("return document.documentElement.scrollWidth <= innerWidth"), text
    assert broken_rules(browser) == [], text


def submit(browser: WebDriver, **fields: str) -> None:
    for name, text in fields.items():
        field = browser.find_element(By.NAME, name)
        field.clear()
        field.send_keys(text)
    field.send_keys(Keys.ENTER)


@pytest.mark.long
def test_second_factor_from_setup_to_sign_in(
    browser: WebDriver, node: RunningNode, admin: ConsolePerson, tenant_id: str
) -> None:
    account = {"username": f"bea-{uuid4().hex[:6]}", "password": PASSWORD}
    admin.post("control/adminuser/add/", **account, role="Member", tenant=tenant_id)
    browser.get(node.credentials["ANVIL_ADMIN_URL"] + "second-factor/")
    submit(browser, username=account["username"], password="wrong")
    expect_page(browser, "do not match")
    submit(browser, **account)
    expect_page(browser, "Scan the QR code")
    assert browser.find_element(By.ID, "qr-code").get_property("naturalWidth")
    key = browser.find_element(By.ID, "setup-key").text
    submit(browser, password=PASSWORD, code=totp_code(key, time.time()))
    expect_page(browser, "Save your recovery codes")
    browser.find_element(By.ID, "logout-form").submit()
    expect_page(browser, "You are signed out")
    browser.get(admin_url(browser, "second-factor/"))
    submit(browser, **account)
    expect_page(browser, "Enter your code")
    submit(browser, code=totp_code(key, time.time() + 30))
    expect_page(browser, "10 unused recovery codes")


@pytest.mark.long
def test_an_administrator_ends_a_persons_access(console: WebDriver, node: RunningNode, tenant_id: str) -> None:
    name = f"leaver-{uuid4().hex[:6]}"
    account = {"username": name, "password": PASSWORD, "role": "TenantAdmin", "tenant": "default"}
    user = Administrator(node).request("POST", "users/", account)
    leaver = ConsolePerson(node, name, PASSWORD)
    leaver.post("control/app/add/", tenant=tenant_id, name=f"backup-of-{name}")
    console.get(admin_url(console, f"control/adminuser/{user['id']}/change/"))
    console.find_element(By.LINK_TEXT, "Review or end access").click()
    expect_page(console, f"default/backup-of-{name}")
    console.find_element(By.NAME, "disable_created_keys").click()
    console.find_element(By.ID, "end-access").click()
    expect_page(console, "other apps stop working")
    console.find_element(By.ID, "confirm").click()
    expect_page(console, f"The access of {name} has ended")
    assert f"backup-of-{name}" not in console.page_source
    assert leaver.get("control/app/")[0] == 302
