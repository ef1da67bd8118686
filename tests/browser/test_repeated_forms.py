"""A double click, Reload and Back make a change once, and do not lose its secret."""

from __future__ import annotations

import base64
import re
import uuid

from django_otp.oath import totp
from selenium.common.exceptions import WebDriverException
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver
from selenium.webdriver.support.wait import WebDriverWait

from control.models import Role
from tests.browser.test_console import admin_url
from tests.support.console import PASSWORD
from tests.support.console_person import ConsolePerson
from tests.support.node_process import RunningNode


def text_of(browser: WebDriver, element_id: str) -> str:
    wait = WebDriverWait(browser, 60, poll_frequency=0.05, ignored_exceptions=[WebDriverException])
    return wait.until(lambda _: browser.find_element(By.ID, element_id).text)


def double_click(browser: WebDriver, selector: str) -> None:
    """Click again when the first request is on its way, which makes the browser drop its connection."""
    script = "const button = document.querySelector(arguments[0]); button.click(); setTimeout(() => button.click(), 40)"
    browser.execute_script(script, selector)


def test_a_new_credential_is_made_once_and_shown(console: WebDriver, admin: ConsolePerson, tenant_id: str) -> None:
    name = f"app-{uuid.uuid4().hex[:8]}"
    admin.post("control/app/add/", tenant=tenant_id, name=name)
    app = re.findall(r"/app/(\d+)/change/", admin.get(f"control/app/?q={name}")[1])[0]
    console.get(admin_url(console, f"control/credential/add/?app={app}"))
    double_click(console, "[name=_save]")
    secret, key = text_of(console, "client-secret"), text_of(console, "client-id")
    console.refresh()
    assert text_of(console, "client-secret") == secret
    console.get(admin_url(console, f"control/app/{app}/change/"))
    assert "2 keys" in console.page_source
    console.execute_script("setTimeout(() => history.back())")
    assert text_of(console, "client-id") == key


def test_a_double_click_keeps_the_session_and_the_recovery_codes(
    browser: WebDriver, node: RunningNode, admin: ConsolePerson
) -> None:
    name = f"user-{uuid.uuid4().hex[:8]}"
    assert admin.post("control/adminuser/add/", username=name, password=PASSWORD, role=Role.READ_ONLY_VIEWER)[0] == 302
    url = node.credentials["ANVIL_ADMIN_URL"]
    browser.get(f"{url}second-factor/")
    browser.find_element(By.NAME, "username").send_keys(name)
    browser.find_element(By.NAME, "password").send_keys(PASSWORD)
    double_click(browser, "#login-form [type=submit]")
    key = base64.b32decode(text_of(browser, "setup-key").replace(" ", ""))
    browser.find_element(By.NAME, "password").send_keys(PASSWORD)
    browser.find_element(By.NAME, "code").send_keys(f"{totp(key):06}")
    double_click(browser, "[value=enable]")
    code = text_of(browser, "recovery-codes").split()[0]

    browser.get(f"{url}second-factor/")
    browser.find_element(By.NAME, "password").send_keys(PASSWORD)
    browser.find_element(By.NAME, "code").send_keys(code)
    double_click(browser, "[value=renew]")
    assert code not in text_of(browser, "recovery-codes")
