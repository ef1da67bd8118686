"""A person uploads a file while the network is cut once: it goes on by itself, and the same bytes arrive."""

from __future__ import annotations

import hashlib
import os
import random
from pathlib import Path
from typing import Any

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver

from tests.browser.test_console import admin_url, await_text, broken_rules
from tests.browser.test_moves import set_quota
from tests.browser.test_objects import await_names, click, folder, names
from tests.browser.waiting import DEADLINE_SECONDS, page_wait
from tests.support.node_process import RunningNode
from tests.support.programs.cut_relay import CutRelay

MIB = 1024 * 1024
CHANGED_AT = 1_000_000_000
"""Chromium compares whole seconds: a file that is changed within the second in which it was saved is the same to it."""
UNDER_WAY_BYTES = 3 * 16 * MIB
"""Parts that are lost with their connections, and sent again."""


def make_file(path: Path, size_mib: int) -> str:
    """No block like another. Returns the SHA-256."""
    block, digest = random.Random(size_mib).randbytes(MIB - 8), hashlib.sha256()
    with path.open("wb") as file:
        for number in range(size_mib):
            for piece in (number.to_bytes(8), block):
                file.write(piece)
                digest.update(piece)
    return digest.hexdigest()


def digest_of(s3: Any, bucket: str, key: str) -> str:
    digest = hashlib.sha256()
    for piece in s3.get_object(Bucket=bucket, Key=key)["Body"].iter_chunks(MIB):
        digest.update(piece)
    return digest.hexdigest()


def upload_over_a_cut(
    console: WebDriver, network: CutRelay, s3: Any, bucket: str, file: Path, *, size_mib: int, seconds: int
) -> None:
    """The cut comes in the middle. What had arrived by then is not sent again."""
    digest = make_file(file, size_mib)
    folder(console, bucket)
    waiting = page_wait(console, seconds)
    sent_before = network.sent_bytes
    network.cut_after(size_mib * MIB // 2)
    try:
        console.find_element(By.ID, "files").send_keys(str(file))
        waiting.until(lambda page: "was lost. Trying again" in page.find_element(By.ID, "uploads").text)
    finally:
        network.mend()
    waiting.until(lambda _: names(console) == [file.name])
    assert digest_of(s3, bucket, file.name) == digest
    assert network.sent_bytes - sent_before < size_mib * MIB + UNDER_WAY_BYTES + MIB


@pytest.mark.parametrize("browser", ["desktop"], indirect=True)
@pytest.mark.long
def test_upload_goes_on_after_the_network_was_cut(
    console: WebDriver, network: CutRelay, s3: Any, bucket: str, tmp_path: Path
) -> None:
    upload_over_a_cut(console, network, s3, bucket, tmp_path / "large.bin", size_mib=64, seconds=DEADLINE_SECONDS)


@pytest.mark.parametrize("browser", ["desktop"], indirect=True)
def test_person_is_told_that_the_file_has_changed_meanwhile(
    console: WebDriver, s3: Any, bucket: str, tmp_path: Path
) -> None:
    file, other = tmp_path / "notes.txt", tmp_path / "other.txt"
    for each in (file, other):
        each.write_text("first")
        s3.put_object(Bucket=bucket, Key=each.name, Body=b"there")
    folder(console, bucket)
    console.find_element(By.ID, "files").send_keys(f"{file}\n{other}")
    await_text(console, "Replace all")
    file.write_text("second, longer")
    os.utime(file, (CHANGED_AT, CHANGED_AT))
    console.find_element(By.XPATH, "//button[text()='Replace all']").click()
    await_text(console, "The file was changed, moved or deleted meanwhile. Choose it again.")
    await_text(console, "1 uploaded, 1 not uploaded")
    assert len(console.find_elements(By.CSS_SELECTOR, ".anvil-uploads progress")) == 1


@pytest.mark.parametrize("browser", ["desktop"], indirect=True)
def test_uploads_are_listed_without_a_reload_and_can_be_skipped(
    console: WebDriver, s3: Any, bucket: str, tmp_path: Path
) -> None:
    files = [tmp_path / "new.txt", tmp_path / "old.txt"]
    for each in files:
        each.write_text("mine")
    s3.put_object(Bucket=bucket, Key="old.txt", Body=b"theirs")
    folder(console, bucket)
    click(console, "[aria-label='Share old.txt']")
    click(console, "#sharing [type=submit]")
    await_text(console, "Valid for 1 hour")
    console.find_element(By.ID, "files").send_keys("\n".join(map(str, files)))
    await_names(console, ["new.txt", "old.txt"])
    click(console, "[aria-label='Skip old.txt']")
    await_text(console, "1 uploaded, 1 skipped")
    assert console.find_element(By.ID, "shared").is_displayed()
    assert s3.get_object(Bucket=bucket, Key="old.txt")["Body"].read() == b"theirs"


@pytest.mark.parametrize("browser", ["desktop"], indirect=True)
@pytest.mark.parametrize("reloads", [True, False], ids=["after a reload", "by itself"])
def test_a_resumed_upload_asks_before_it_replaces_a_newer_file(
    console: WebDriver, network: CutRelay, s3: Any, bucket: str, tmp_path: Path, *, reloads: bool
) -> None:
    file = tmp_path / "large.bin"
    digest = make_file(file, 17)
    folder(console, bucket)
    network.cut_after(MIB)
    try:
        console.find_element(By.ID, "files").send_keys(str(file))
        await_text(console, "was lost. Trying again")
        s3.put_object(Bucket=bucket, Key=file.name, Body=b"theirs")
        if reloads:
            console.refresh()
    finally:
        network.mend()
    if reloads:
        console.find_element(By.ID, "files").send_keys(str(file))
    await_text(console, "An object of this name exists.")
    assert s3.get_object(Bucket=bucket, Key=file.name)["Body"].read() == b"theirs"
    click(console, "[aria-label='Replace large.bin']")
    await_text(console, "1 uploaded")
    assert digest_of(s3, bucket, file.name) == digest
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)


@pytest.mark.parametrize("browser", ["desktop"], indirect=True)
def test_a_dropped_folder_keeps_its_empty_subfolders(console: WebDriver, s3: Any, bucket: str, tmp_path: Path) -> None:
    (tmp_path / "top/empty").mkdir(parents=True)
    (tmp_path / "top/file").write_text("text")
    folder(console, bucket)
    data = {"items": [], "files": [str(tmp_path / "top")], "dragOperationsMask": 1}

    def drag(event: str, x: int, y: int) -> None:
        console.execute_cdp_cmd("Input.dispatchDragEvent", {"type": event, "x": x, "y": y, "data": data})

    def is_accepted(page: WebDriver) -> bool:
        drag("dragEnter", 100, 400)
        drag("dragOver", 100, 400)
        return bool(page.find_elements(By.CSS_SELECTOR, "#drop-zone.is-target"))

    page_wait(console).until(is_accepted)
    drag("drop", 700, 400)  # Chromium opens the folder in a new tab unless the element that it enters accepts it.
    await_names(console, ["top/"])
    await_text(console, " uploaded")
    assert [each["Key"] for each in s3.list_objects_v2(Bucket=bucket)["Contents"]] == ["top/empty/", "top/file"]


def test_unfinished_uploads_are_shown_and_discarded(console: WebDriver, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="a", Body=b"stored")
    for key in ("a", "in/b", "in/c"):
        upload = s3.create_multipart_upload(Bucket=bucket, Key=key)["UploadId"]
        s3.upload_part(Bucket=bucket, Key=key, UploadId=upload, PartNumber=1, Body=bytes(1024))
    console.get(admin_url(console, f"control/bucket/?q={bucket}"))
    await_text(console, "including 3.0 KiB of unfinished uploads")
    folder(console, bucket)
    click(console, "#folder-sizes a")
    await_text(console, "1.0 KiB")
    assert not broken_rules(console)
    click(console, "[aria-label='Discard a']")
    await_text(console, "Discard 1 unfinished upload in")
    click(console, "#confirm")
    await_text(console, "Discarded 1 unfinished upload.")
    click(console, "#discard-all")
    await_text(console, "in/b\nin/c")
    s3.create_multipart_upload(Bucket=bucket, Key="later")
    click(console, "#confirm")
    await_text(console, "Discarded 2 unfinished uploads.")
    assert [each["Key"] for each in s3.list_multipart_uploads(Bucket=bucket)["Uploads"]] == ["later"]
    assert s3.get_object(Bucket=bucket, Key="a")["Body"].read() == b"stored"


@pytest.mark.parametrize("browser", ["desktop"], indirect=True)
def test_an_upload_that_a_quota_refuses_frees_its_parts(
    console: WebDriver, node: RunningNode, s3: Any, bucket: str, tmp_path: Path
) -> None:
    set_quota(node, bucket, 16 * MIB)
    make_file(tmp_path / "large.bin", 17)
    folder(console, bucket)
    console.find_element(By.ID, "files").send_keys(str(tmp_path / "large.bin"))
    await_text(console, "1 not uploaded")
    await_text(console, "The quota of")
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)
