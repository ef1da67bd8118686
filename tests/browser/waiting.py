"""Waits for a condition on a page that the browser may replace at any moment."""

from __future__ import annotations

from selenium.common.exceptions import WebDriverException
from selenium.webdriver.remote.webdriver import WebDriver
from selenium.webdriver.support.wait import WebDriverWait

DEADLINE_SECONDS = 60


def page_wait(browser: WebDriver, seconds: float = DEADLINE_SECONDS) -> WebDriverWait[WebDriver]:
    """Return a wait that tolerates a navigation between finding an element and reading it.

    Depending on the moment, ChromeDriver reports that as a stale element or as an "unknown error" without a subclass.
    """
    return WebDriverWait(browser, seconds, poll_frequency=0.1, ignored_exceptions=[WebDriverException])
