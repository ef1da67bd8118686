"""A person with the files of a bucket in the console: finds, uploads, looks at, deletes and restores them."""

from __future__ import annotations

import zipfile
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from urllib.parse import quote

import duckdb
import pytest
from selenium.common.exceptions import TimeoutException
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver
from selenium.webdriver.support.select import Select

from tests.browser.test_console import admin_url, await_text, broken_rules
from tests.browser.waiting import page_wait
from tests.support.programs.cut_relay import CutRelay
from tests.support.requests.file_names import FILE_NAMES
from tests.support.waiting import wait_until

HTML = b"<!doctype html><title>x</title><script>document.title='it ran'</script><h1>Hello</h1>"


def folder(console: WebDriver, bucket: str, prefix: str = "") -> None:
    console.get(admin_url(console, f"control/bucket/objects/{bucket}/?prefix={quote(prefix)}"))


def names(console: WebDriver) -> list[str]:
    script = "return [...document.querySelectorAll('.anvil-listing .anvil-name')].map(name => name.innerText)"
    return list(console.execute_script(script))


def click(console: WebDriver, selector: str) -> None:
    """Click the first matching element that is visible and enabled, waiting for one if necessary."""
    waiting = page_wait(console)
    usable = waiting.until(
        lambda page: [
            each for each in page.find_elements(By.CSS_SELECTOR, selector) if each.is_displayed() and each.is_enabled()
        ]
    )
    usable[0].click()


def confirm_permanent_deletion(console: WebDriver, bucket: str, expected_text: str) -> None:
    await_text(console, expected_text)
    field = console.find_element(By.ID, "deletion-name")
    field.send_keys(bucket[:-1])
    assert not console.find_element(By.ID, "deletion-start").is_enabled()
    field.send_keys(bucket[-1])
    click(console, "#deletion-start")


def downloaded_archive(path: Path) -> dict[str, bytes]:
    wait_until(lambda: zipfile.is_zipfile(path), f"{path.name} is downloaded")
    with zipfile.ZipFile(path) as archive:
        return {name: archive.read(name) for name in archive.namelist()}


def await_names(console: WebDriver, expected: list[str]) -> None:
    """Wait until the listing shows these names, also across a navigation."""
    with suppress(TimeoutException):
        page_wait(console).until(lambda _: names(console) == expected)
        return
    assert names(console) == expected, f"{console.current_url}\n{console.find_element(By.TAG_NAME, 'body').text}"


@pytest.mark.long
def test_folders_lead_to_files_of_any_name(console: WebDriver, s3: Any, bucket: str) -> None:
    for name in FILE_NAMES:
        s3.put_object(Bucket=bucket, Key=f"a folder/{name}", Body=b"text")
    console.get(admin_url(console, "control/bucket/objects/"))
    console.find_element(By.LINK_TEXT, bucket).click()
    console.find_element(By.LINK_TEXT, "a folder/").click()
    assert sorted(names(console)) == sorted(FILE_NAMES)
    console.find_element(By.LINK_TEXT, "<b>bold<img src=x onerror=alert(1)>.txt").click()
    await_text(console, "<b>bold<img src=x onerror=alert(1)>.txt")
    page_wait(console).until(lambda page: page.find_element(By.ID, "text-preview").text == "text")


@pytest.mark.long
def test_next_page_goes_on_where_the_last_ended(console: WebDriver, s3: Any, bucket: str) -> None:
    for number in range(120):
        s3.put_object(Bucket=bucket, Key=f"{number:03}", Body=bytes(number))
    folder(console, bucket)
    await_names(console, [f"{number:03}" for number in range(100)])
    console.find_element(By.LINK_TEXT, "Next page").click()
    await_names(console, [f"{number:03}" for number in range(100, 120)])
    console.find_element(By.LINK_TEXT, "Size").click()
    await_names(console, [f"{number:03}" for number in range(119, 19, -1)])
    console.find_element(By.LINK_TEXT, "Next page").click()
    await_names(console, [f"{number:03}" for number in range(19, -1, -1)])
    console.find_element(By.ID, "search").send_keys("04")
    await_names(console, ["104", *(f"{number:03}" for number in range(49, 39, -1)), "004"])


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
const event = new DragEvent('drop', {dataTransfer: files, cancelable: true, bubbles: true});
document.getElementById('drop-zone').dispatchEvent(event);
"""


@pytest.mark.long
def test_dropped_file_arrives_and_the_bucket_is_emptied(console: WebDriver, s3: Any, bucket: str) -> None:
    folder(console, bucket)
    console.execute_script(DROP)
    await_names(console, ["dropped.txt"])
    assert s3.get_object(Bucket=bucket, Key="dropped.txt")["Body"].read() == b"dropped"
    click(console, "#more-actions summary")
    click(console, "#empty-bucket")
    click(console, "#all-versions")
    confirm_permanent_deletion(console, bucket, "1 version will be deleted. This cannot be undone.")
    await_text(console, "This folder is empty")
    assert "Versions" not in s3.list_object_versions(Bucket=bucket)


@pytest.mark.long
def test_selected_files_are_downloaded_under_their_names(
    console: WebDriver, s3: Any, bucket: str, tmp_path: Path
) -> None:
    expected = {"Grüße.txt", "=1+1;.csv", "🎉.txt", "line\rbreak/x", "tree/deep/leaf"}
    for name in expected:
        s3.put_object(Bucket=bucket, Key=f"a/{name}", Body=b"text")
    console.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path / "in")})
    folder(console, bucket, "a/")
    console.find_element(By.ID, "select-all").click()
    console.find_element(By.ID, "download-selected").click()
    files = downloaded_archive(tmp_path / "in" / "a.zip")
    assert list(files.values()) == [b"text"] * len(expected)
    assert expected - set(files) == {"line\rbreak/x"}
    click(console, "[aria-label='Download Grüße.txt']")
    wait_until((tmp_path / "in" / "Grüße.txt").exists, "the file is downloaded")

    s3.put_object(Bucket=bucket, Key="a/tree/broken", Metadata={"anvil-link": "missing"})
    click(console, "[aria-label='Download tree/']")
    await_text(console, "1 of 2 objects cannot be read.")
    assert not (tmp_path / "in" / "tree.zip").exists()
    click(console, "#archive-skip")
    assert set(downloaded_archive(tmp_path / "in" / "tree.zip")) == {"tree/deep/leaf", "MISSING-FILES.txt"}


def test_side_panel_previews_shares_and_deletes(console: WebDriver, s3: Any, bucket: str) -> None:
    bucket = f"{bucket}-unversioned"
    s3.create_bucket(Bucket=bucket)
    for key in ("sales.csv", "tree/1", "tree/deep/2"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"month,orders\nMay,412\n")
    folder(console, bucket)
    assert console.find_element(By.CSS_SELECTOR, ".anvil-tabs [aria-current]").text == "Objects"
    assert console.find_element(By.CSS_SELECTOR, ".anvil-listing").location["y"] < 280
    assert console.execute_script("return document.documentElement.scrollWidth <= innerWidth")
    console.find_element(By.LINK_TEXT, "sales.csv").click()
    await_text(console, "May 412")
    click(console, "#share-toggle")
    click(console, "#sharing [type=submit]")
    await_text(console, "Valid for 1 hour")
    assert broken_rules(console) == []
    click(console, "#delete-object")
    confirm_permanent_deletion(console, bucket, "1 object will be deleted. This bucket has no versioning")
    await_names(console, ["tree/"])
    click(console, "[aria-label='Delete tree/']")
    confirm_permanent_deletion(console, bucket, "2 objects will be deleted.")
    await_text(console, "This folder is empty")


@pytest.mark.long
def test_rewind_shows_and_restores_an_earlier_version(console: WebDriver, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="old/notes.txt", Body=b"first draft")
    then = datetime.now(UTC).replace(microsecond=0)
    wait_until(lambda: datetime.now(UTC) > then + timedelta(seconds=1), "the next second begins")
    s3.delete_object(Bucket=bucket, Key="old/notes.txt")
    s3.put_object(Bucket=bucket, Key="new/notes.txt", Body=b"")
    folder(console, bucket)
    click(console, "#more-actions summary")
    click(console, "[data-shows=rewind]")
    console.execute_script("document.getElementById('at').value = arguments[0]", f"{then:%Y-%m-%dT%H:%M:%S}")
    click(console, "#rewind [type=submit]")
    await_names(console, ["old/"])
    console.find_element(By.LINK_TEXT, "old/").click()
    click(console, "[data-panel]")
    await_text(console, "first draft")
    assert not console.find_elements(By.CSS_SELECTOR, "[data-action=delete], #files")
    click(console, "[value=restore]")
    await_text(console, "The version is the newest one now.")
    assert s3.get_object(Bucket=bucket, Key="old/notes.txt")["Body"].read() == b"first draft"
    click(console, "[data-deletes-version]")
    confirm_permanent_deletion(console, bucket, "1 version will be deleted.")
    await_text(console, "The version was deleted.")


def test_what_users_store_does_not_run(console: WebDriver, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="page.html", Body=HTML, ContentType="text/html")
    console.get(admin_url(console, f"control/bucket/objects/{bucket}/object/?key=page.html"))
    await_text(console, "<script>document.title='it ran'</script>")
    click(console, "#share-toggle")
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
    console.find_element(By.CSS_SELECTOR, "[aria-label='Select lost']").click()
    console.find_element(By.ID, "delete-selected").click()
    await_text(console, "1 object will be deleted. Versioning is enabled")
    click(console, "#deletion-start")
    await_names(console, ["keep"])
    click(console, "#more-actions summary")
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
    script = "return document.querySelector('#text-preview:not([aria-busy])')?.innerText"
    for key, body, expected in (
        ("a.csv", table.encode("cp1252"), "1252. The first 500 rows are shown. Sales name price Jürgen 1,50 €"),
        ("a.json", '{"2":1.10,"1":"ü"}'.encode("utf-16"), '{ "2": 1.10, "1": "ü" }'),
        ("a.parquet", (tmp_path / "a.parquet").read_bytes(), "unset 2026 null 1.10"),
    ):
        s3.put_object(Bucket=bucket, Key=key, Body=body)
        console.get(admin_url(console, f"control/bucket/objects/{bucket}/object/?key={key}"))
        shown = page_wait(console).until(lambda page: page.execute_script(script))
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
