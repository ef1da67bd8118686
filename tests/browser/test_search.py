"""A person searches a bucket in the console: makes its text index, and finds the documents that they may read."""

from __future__ import annotations

import re
from typing import Any
from urllib.parse import quote

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.remote.webdriver import WebDriver

from tests.browser.test_console import await_text
from tests.browser.test_objects import await_names, folder
from tests.browser.waiting import page_wait
from tests.support.console_person import ConsolePerson
from tests.support.node_process import RunningNode
from tests.support.waiting import wait_until

MARKUP = "A late <img src=x onerror=document.title='ran'> invoice"


def hits(console: WebDriver) -> list[str]:
    return [each.text for each in console.find_elements(By.CSS_SELECTOR, ".anvil-hits a")]


def await_hits(console: WebDriver, expected: list[str]) -> None:
    """Also while the page is loaded again."""
    waiting = page_wait(console)
    waiting.until(lambda _: sorted(hits(console)) == expected)


def type_search(console: WebDriver, typed: str) -> None:
    box = console.find_element(By.ID, "search")
    box.clear()
    box.send_keys(typed, Keys.ENTER)


@pytest.mark.long
def test_words_and_filters_find_documents_below_the_folder(console: WebDriver, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="in/a.txt", Body=MARKUP.encode(), Tagging="team=blue")
    s3.put_object(Bucket=bucket, Key="in/deep/b.txt", Body=b"late invoice", Tagging="team=red")
    s3.put_object(Bucket=bucket, Key="out/c.txt", Body=b"late invoice", Tagging="team=blue")
    s3.put_object(Bucket=bucket, Key="out/d.txt", Body=b"late invoice", ContentEncoding="gzip")
    folder(console, bucket, "in/")
    type_search(console, "team:blue size>1")
    await_hits(console, ["a.txt"])
    type_search(console, "late invoice")
    await_text(console, "This bucket has no text index")
    console.find_element(By.XPATH, "//button[text()='Create a text index']").send_keys(Keys.ENTER)
    await_hits(console, ["a.txt", "deep/b.txt"])
    type_search(console, "late invoices team:blue")
    await_hits(console, ["a.txt"])
    assert console.find_element(By.CSS_SELECTOR, ".anvil-snippet").text == MARKUP
    assert [each.text for each in console.find_elements(By.TAG_NAME, "mark")] == ["late", "invoice"]
    assert console.title != "ran"
    type_search(console, "Which invoice came late in March? team:blue")
    await_text(console, "Documents with some of these words")
    assert hits(console) == ["a.txt"]
    type_search(console, "EE")
    await_text(console, "Search syntax")
    await_names(console, ["deep/"])
    type_search(console, "size>large")
    await_text(console, "large")
    console.find_element(By.XPATH, "//summary[contains(., '1 document could not be indexed')]").click()
    await_text(console, "its content encoding is gzip")


@pytest.mark.long
def test_next_page_goes_on_where_the_last_ended(console: WebDriver, s3: Any, bucket: str) -> None:
    for number in range(30):
        s3.put_object(Bucket=bucket, Key=f"{number:02}", Body=b"", Tagging="team=blue")
    folder(console, bucket)
    type_search(console, "team:blue")
    await_hits(console, [f"{number:02}" for number in range(25)])
    console.find_element(By.LINK_TEXT, "Next page").click()
    await_hits(console, [f"{number:02}" for number in range(25, 30)])


def test_a_person_finds_what_the_chosen_app_may_read(node: RunningNode, s3: Any, admin: ConsolePerson) -> None:
    bucket = "search-permissions"
    s3.create_bucket(Bucket=bucket)
    for key in ("open/1.txt", "closed/2.txt"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"late invoice")
    page = f"control/bucket/objects/{bucket}/search/?q=late"
    assert admin.post(page)[0] == 302
    wait_until(lambda: "closed/" in admin.get(page)[1], "the text index")
    named = ("--tenant-name", "default", "--app-name", "searcher")
    node.manage("apps_create", *named)
    node.manage("policies_grant", *named, "--action", "bucket:list", "--resource", bucket)
    node.manage("policies_grant", *named, "--action", "object:read", "--resource", f"{bucket}/open/*")
    wait_until(lambda: "open/" in admin.get(f"{page}&as=app:searcher")[1], "the grants are felt")
    assert "closed/" not in admin.get(f"{page}&as=app:searcher")[1]

    fields = {"username": "sue", "password": "correct-horse-battery", "role": "ReadOnlyViewer"}
    assert admin.post("control/adminuser/add/", **fields)[0] == 302
    viewer = ConsolePerson(node, "sue", fields["password"])
    status, shown = viewer.get(page)
    assert status == 200
    assert "not what is in an object" in shown
    assert "open/" not in shown
    assert "2.txt" in viewer.get(page.replace("q=late", "q=.tx"))[1]
    assert viewer.post(page)[0] == 403


def test_tags_and_endings_are_found_as_people_type_them(s3: Any, admin: ConsolePerson, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="one.bin", Tagging="team=blue&due%20date=next%20week&Gr%C3%B6%C3%9Fe=%C3%9C.1")
    s3.put_object(Bucket=bucket, Key="two.bin", Tagging="team=bluer&size=%C3%9Cx1")
    for key in ("SCAN.PDF", "elephant.txt"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"an elephant", ContentType="text/plain")
    page = f"control/bucket/objects/{bucket}/search/?q="

    def found(typed: str) -> list[str]:
        names = re.findall(
            r'<bdi class="anvil-name">(.*?)</bdi>|data-item="(.+?)" data-version', admin.get(page + quote(typed))[1]
        )
        return sorted(map("".join, names))

    for typed in (
        "team: blue",
        "blue",
        "TEAM:Blue",
        "due date",
        "due date: next week",
        '"due date":next*',
        "größe: ü.1",
        "ü.1",
        "one team: blue",
    ):
        assert found(typed) == ["one.bin"], typed
    assert found("team") == found("team:") == ["one.bin", "two.bin"]
    assert found("-team:BLUE *.bin") == ["two.bin"]
    assert admin.post(page)[0] == 302
    wait_until(lambda: found("*.pdf elephant") == ["SCAN.PDF"], "the text index")
    assert found("elephant") == ["SCAN.PDF", "elephant.txt"]
