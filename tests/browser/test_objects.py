"""A person with the files of a bucket in the console: finds, uploads, looks at, deletes and restores them."""

from __future__ import annotations

from pathlib import Path
from typing import Any
from urllib.parse import quote

import duckdb
import pytest
from selenium.common.exceptions import StaleElementReferenceException
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver
from selenium.webdriver.support.select import Select
from selenium.webdriver.support.wait import WebDriverWait

from tests.browser.conftest import DEADLINE_SECONDS
from tests.browser.test_console import admin_url, await_text
from tests.support.programs.cut_relay import CutRelay
from tests.support.requests.file_names import FILE_NAMES

HTML = b"<!doctype html><title>x</title><script>document.title='it ran'</script><h1>Hello</h1>"


def folder(console: WebDriver, bucket: str, prefix: str = "") -> None:
    console.get(admin_url(console, f"control/bucket/objects/{bucket}/?prefix={quote(prefix)}"))


def names(console: WebDriver) -> list[str]:
    return [each.text for each in console.find_elements(By.CSS_SELECTOR, ".anvil-files tbody .anvil-name")]


def await_names(console: WebDriver, expected: list[str]) -> None:
    """Also while the page is loaded again."""
    waiting = WebDriverWait(console, DEADLINE_SECONDS, ignored_exceptions=[StaleElementReferenceException])
    waiting.until(lambda _: names(console) == expected)


def test_folders_lead_to_files_of_any_name(console: WebDriver, s3: Any, bucket: str) -> None:
    for name in FILE_NAMES:
        s3.put_object(Bucket=bucket, Key=f"a folder/{name}", Body=b"text")
    console.get(admin_url(console, "control/bucket/objects/"))
    console.find_element(By.LINK_TEXT, bucket).click()
    console.find_element(By.LINK_TEXT, "a folder/").click()
    assert sorted(names(console)) == sorted(FILE_NAMES)
    console.find_element(By.LINK_TEXT, "<b>bold<img src=x onerror=alert(1)>.txt").click()
    await_text(console, "<b>bold<img src=x onerror=alert(1)>.txt")
    WebDriverWait(console, DEADLINE_SECONDS).until(lambda page: page.find_element(By.ID, "text-preview").text == "text")


def test_next_page_goes_on_where_the_last_ended(console: WebDriver, s3: Any, bucket: str) -> None:
    for number in range(120):
        s3.put_object(Bucket=bucket, Key=f"{number:03}", Body=b"")
    folder(console, bucket)
    await_names(console, [f"{number:03}" for number in range(100)])
    console.find_element(By.LINK_TEXT, "Next page").click()
    await_names(console, [f"{number:03}" for number in range(100, 120)])
    console.find_element(By.ID, "find").send_keys("04")
    console.find_element(By.ID, "find").submit()
    await_names(console, [f"{number:03}" for number in range(40, 50)])


def test_chosen_files_arrive(console: WebDriver, s3: Any, bucket: str, tmp_path: Path) -> None:
    small, large = tmp_path / "klein ü.txt", tmp_path / "large.bin"
    small.write_text("hello")
    large.write_bytes(bytes(range(256)) * 4096 * 40)  # 40 MiB: three parts
    folder(console, bucket, "in/")
    console.find_element(By.ID, "files").send_keys(f"{small}\n{large}")
    await_names(console, ["klein ü.txt", "large.bin"])
    assert s3.get_object(Bucket=bucket, Key="in/klein ü.txt")["Body"].read() == b"hello"
    assert s3.get_object(Bucket=bucket, Key="in/large.bin")["Body"].read() == large.read_bytes()
    assert s3.head_object(Bucket=bucket, Key="in/klein ü.txt")["ContentType"] == "text/plain"


DROP = """
const files = new DataTransfer();
files.items.add(new File(['dropped'], 'dropped.txt'));
document.getElementById('drop-zone').dispatchEvent(new DragEvent('drop', {dataTransfer: files, cancelable: true}));
"""


def test_dropped_file_arrives_and_the_bucket_is_emptied(console: WebDriver, s3: Any, bucket: str) -> None:
    folder(console, bucket)
    console.execute_script(DROP)
    await_names(console, ["dropped.txt"])
    assert s3.get_object(Bucket=bucket, Key="dropped.txt")["Body"].read() == b"dropped"
    console.find_element(By.ID, "empty-bucket").click()
    console.find_element(By.ID, "deletion-start").click()
    await_text(console, "This folder is empty")
    assert "Versions" not in s3.list_object_versions(Bucket=bucket)


def test_selected_files_are_downloaded_under_their_names(
    console: WebDriver, s3: Any, bucket: str, tmp_path: Path
) -> None:
    expected = {"Grüße.txt", "=1+1;.csv", "🎉.txt"}
    for name in expected:
        s3.put_object(Bucket=bucket, Key=f"a/{name}", Body=b"text")
    console.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path / "in")})
    folder(console, bucket, "a/")
    console.find_element(By.ID, "select-all").click()
    console.find_element(By.ID, "download-selected").click()
    WebDriverWait(console, DEADLINE_SECONDS).until(
        lambda _: {path.name for path in (tmp_path / "in").glob("*")} == expected
    )


def test_what_users_store_does_not_run(console: WebDriver, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="page.html", Body=HTML, ContentType="text/html")
    console.get(admin_url(console, f"control/bucket/objects/{bucket}/object/?key=page.html"))
    await_text(console, "<script>document.title='it ran'</script>")
    console.find_element(By.XPATH, "//button[text()='Create link']").click()
    await_text(console, "Valid for 1 hour")
    shared = console.find_element(By.ID, "shared").get_attribute("value")
    assert shared
    console.get(shared)
    await_text(console, "Hello")
    assert console.title == "x"


def test_deleted_object_comes_back(console: WebDriver, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="a/keep", Body=b"1")
    s3.put_object(Bucket=bucket, Key="a/lost", Body=b"2")
    folder(console, bucket, "a/")
    console.find_element(By.CSS_SELECTOR, "[data-key='a/lost']").click()
    console.find_element(By.ID, "delete-selected").click()
    console.find_element(By.ID, "deletion-start").click()
    await_names(console, ["keep"])
    console.find_element(By.LINK_TEXT, "Deleted objects").click()
    console.find_element(By.LINK_TEXT, "lost").click()
    console.find_element(By.XPATH, "//button[text()='Undelete']").click()
    await_text(console, "The object is back.")
    assert s3.get_object(Bucket=bucket, Key="a/lost")["Body"].read() == b"2"


def test_person_is_told_that_the_store_cannot_be_reached(console: WebDriver, network: CutRelay, bucket: str) -> None:
    network.cut()
    try:
        folder(console, bucket)
        await_text(console, f"This browser cannot reach the store at {network.url}")
    finally:
        network.mend()


def test_parquet_is_shown_as_a_table(console: WebDriver, s3: Any, bucket: str, tmp_path: Path) -> None:
    query = "SELECT i + 9007199254740993 AS number, '<b>' || i AS name, [i] AS list FROM range(300000) AS t(i)"
    duckdb.sql(f"COPY ({query}) TO '{tmp_path}/a.parquet' (FORMAT parquet)")
    s3.upload_file(f"{tmp_path}/a.parquet", bucket, "a.parquet")
    s3.put_object(Bucket=bucket, Key="cut.parquet", Body=(tmp_path / "a.parquet").read_bytes()[:-9])
    page = f"control/bucket/objects/{bucket}/object/?key="
    console.get(admin_url(console, f"{page}a.parquet"))
    await_text(console, "The first 500 rows are shown.")
    last = console.find_elements(By.CSS_SELECTOR, "#text-preview tbody tr")[-1]
    assert [cell.text for cell in last.find_elements(By.TAG_NAME, "td")] == ["9007199254741492", "<b>499", "[499]"]
    console.get(admin_url(console, f"{page}cut.parquet"))
    await_text(console, "Encountered an error parsing the Parquet file.")


def test_previews_show_files_as_they_were_saved(console: WebDriver, s3: Any, bucket: str, tmp_path: Path) -> None:
    duckdb.sql(f"COPY (SELECT NULL::INT AS unset, 1.10 AS \"2026\") TO '{tmp_path}/a.parquet' (FORMAT parquet)")
    table = "Sales\rname;price\r" + "Jürgen;1,50 €\r" * 2000
    for key, body, expected in (
        ("a.csv", table.encode("cp1252"), "1252. The first 500 rows are shown. Sales name price Jürgen 1,50 €"),
        ("a.json", '{"2":1.10,"1":"ü"}'.encode("utf-16"), '{ "2": 1.10, "1": "ü" }'),
        ("a.parquet", (tmp_path / "a.parquet").read_bytes(), "unset 2026 null 1.10"),
    ):
        s3.put_object(Bucket=bucket, Key=key, Body=body)
        console.get(admin_url(console, f"control/bucket/objects/{bucket}/object/?key={key}"))
        script = "return document.querySelector('#text-preview:not([aria-busy])')?.innerText"
        shown = WebDriverWait(console, 60).until(lambda page, script=script: page.execute_script(script))
        assert expected in " ".join(shown.split())


def test_versions_are_locked_and_released(console: WebDriver, s3: Any, request: pytest.FixtureRequest) -> None:
    bucket = f"locked-{request.node.callspec.params['browser']}"
    s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    version = s3.put_object(Bucket=bucket, Key="contract", Body=b"1")["VersionId"]
    console.get(admin_url(console, f"control/bucket/objects/{bucket}/object/?key=contract&version={version}"))

    def save(label: str, mode: str, until: str, said: str) -> None:
        console.execute_script("document.querySelector('details:has(#lock-mode)').open = true")
        Select(console.find_element(By.ID, "lock-mode")).select_by_value(mode)
        console.execute_script("document.getElementById('lock-until').value = arguments[0]", until)
        console.find_element(By.XPATH, f"//button[text()='{label}']").click()
        await_text(console, said)

    save("Save retention", "GOVERNANCE", "2199-01-01T00:00:00", "The retention was saved.")
    assert s3.get_object_retention(Bucket=bucket, Key="contract")["Retention"]["RetainUntilDate"].year == 2199
    save("Save retention", "GOVERNANCE", "2198-01-01T00:00:00", "Access Denied")
    console.find_element(By.ID, "lock-bypass").click()
    save("Save retention", "", "", "The retention was removed.")
    save("Set legal hold", "", "", "The legal hold was set.")
    assert s3.get_object_legal_hold(Bucket=bucket, Key="contract")["LegalHold"]["Status"] == "ON"
    save("Remove legal hold", "", "", "The legal hold was removed.")
