"""The console's departures from django-unfold. They rely on its markup and scripts, which a new release may change."""

from __future__ import annotations

import pytest
from selenium.webdriver import ActionChains
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.remote.webdriver import WebDriver
from selenium.webdriver.support.select import Select

from tests.browser.test_console import admin_url, await_text, fill
from tests.browser.test_objects import click
from tests.browser.waiting import page_wait

desktop_only = pytest.mark.parametrize("browser", ["desktop"], indirect=True)
LABELS = """
const cells = document.querySelector('#result_list .data-row').children;
return [...cells].map(cell => getComputedStyle(cell, '::before').content)
"""
HIDDEN_WIDTH = (
    "const list = document.getElementById('result_list').parentNode; return list.scrollWidth - list.clientWidth"
)


def await_menu(console: WebDriver, *, shown: bool) -> None:
    page_wait(console).until(lambda page: page.find_element(By.ID, "nav-sidebar").is_displayed() == shown)


def is_dark(console: WebDriver) -> bool:
    return bool(console.find_elements(By.CSS_SELECTOR, "html.dark"))


@pytest.mark.parametrize("browser", ["phone"], indirect=True)
def test_phone_shows_rows_as_labelled_cards(console: WebDriver) -> None:
    console.get(admin_url(console, "control/auditentry/"))
    assert console.execute_script(LABELS)[:2] == ['"Created at"', '"Actor"']
    assert console.execute_script(HIDDEN_WIDTH) == 0


def test_menu_starts_open_on_a_desktop_and_only_there_remembers_a_change(
    console: WebDriver, request: pytest.FixtureRequest
) -> None:
    is_wide = request.node.callspec.params["browser"] == "desktop"
    await_menu(console, shown=is_wide)
    click(console, "#header-inner .material-symbols-outlined")
    await_menu(console, shown=not is_wide)
    console.refresh()
    await_text(console, "Last changes")
    await_menu(console, shown=False)


@desktop_only
def test_theme_of_an_earlier_release_is_kept(console: WebDriver) -> None:
    console.execute_script("localStorage.setItem('adminTheme', JSON.stringify('dark'))")
    console.refresh()
    page_wait(console).until(is_dark)
    ActionChains(console).key_down(Keys.CONTROL).send_keys("e").key_up(Keys.CONTROL).perform()
    page_wait(console).until_not(is_dark)


@desktop_only
def test_slash_is_the_only_single_key_shortcut(console: WebDriver) -> None:
    console.get(admin_url(console, "control/tenant/"))
    ActionChains(console).send_keys("cf[/default", Keys.ENTER).perform()
    page_wait(console).until(lambda page: page.current_url.endswith("/control/tenant/?q=default"))
    await_menu(console, shown=True)


@desktop_only
def test_related_row_is_created_in_a_window_and_then_selected(console: WebDriver) -> None:
    console.get(admin_url(console, "control/app/add/"))
    form, tabs = console.current_window_handle, set(console.window_handles)
    click(console, "[x-ref=relatedWidgetWrappertenant]")
    page_wait(console).until(lambda page: page.find_element(By.ID, "add_id_tenant").is_displayed())
    click(console, "#add_id_tenant")
    [window] = page_wait(console).until(lambda page: set(page.window_handles) - tabs)
    console.switch_to.window(window)
    await_text(console, "Save")
    fill(console, name="made-in-a-window")
    console.switch_to.window(form)
    page_wait(console).until(lambda page: set(page.window_handles) == tabs)
    assert Select(console.find_element(By.NAME, "tenant")).first_selected_option.text == "made-in-a-window"


@desktop_only
def test_form_leads_back_to_its_list(console: WebDriver) -> None:
    console.get(admin_url(console, "control/tenant/add/"))
    console.find_element(By.LINK_TEXT, "arrow_back").click()
    page_wait(console).until(lambda page: page.current_url.endswith("/control/tenant/"))


@desktop_only
def test_calendar_fills_in_a_date_filter(console: WebDriver) -> None:
    console.get(admin_url(console, "control/auditentry/"))
    click(console, ".filter-open-button")
    field = console.find_element(By.NAME, "created_at_from")
    page_wait(console).until(lambda _: field.is_displayed())
    click(console, "#calendarlink0")
    console.find_element(By.LINK_TEXT, "15").click()
    assert field.get_property("value").endswith("-15")  # type: ignore[union-attr]
    click(console, "#filter-form [type=submit]")
    page_wait(console).until(lambda page: "created_at_from=" in page.current_url)
