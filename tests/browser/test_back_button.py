"""Back loads a form with a current digest, so the browser must not fill it with the values from the last visit."""

from __future__ import annotations

import pytest
from selenium.common.exceptions import WebDriverException
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver
from selenium.webdriver.support.wait import WebDriverWait

from tests.browser.test_console import admin_url

pytestmark = pytest.mark.long


def leave_and_return(console: WebDriver) -> None:
    # The listener keeps the page out of the back/forward cache, where it would keep its old digest too.
    console.execute_script("addEventListener('unload', () => {})")
    url = console.current_url
    console.get(admin_url(console, "control/tenant/"))
    # ChromeDriver's own command can fail while such a page changes its process, and so can a script.
    console.execute_script("setTimeout(() => history.back())")
    WebDriverWait(console, 60, ignored_exceptions=[WebDriverException]).until(
        lambda _: console.execute_script("return document.readyState === 'complete' && location.href") == url
    )
    console.execute_async_script("setTimeout(arguments[0])")  # Values are restored in a task after the load event.


def test_forms_show_the_stored_values_after_going_back(console: WebDriver, bucket: str, tenant_id: str) -> None:
    console.get(admin_url(console, f"control/tenant/{tenant_id}/change/"))
    console.execute_script("arguments[0].click()", console.find_element(By.NAME, "enabled"))
    leave_and_return(console)
    is_enabled = console.find_element(By.NAME, "enabled").is_selected()

    console.get(admin_url(console, f"control/bucket/settings/{bucket}/website/"))
    fields = ("index", "document")
    for field in fields:
        console.find_element(By.ID, field).send_keys("x")
    leave_and_return(console)
    texts = [console.find_element(By.ID, field).get_attribute("value") for field in fields]
    assert (is_enabled, texts) == (True, ["", ""])
