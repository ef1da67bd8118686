"""Text opens as it was written, in a preview and through a share link. A dead link says why."""

from __future__ import annotations

import gzip
import json
import random
import time
from pathlib import Path
from typing import Any

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver

from control.object_access.signing import SigningKey, presign
from tests.browser.test_console import admin_url, await_text
from tests.browser.test_object_edits import page_of
from tests.browser.test_objects import click, folder
from tests.browser.waiting import page_wait
from tests.support.node_process import RunningNode

pytestmark = pytest.mark.parametrize("browser", ["desktop"], indirect=True)


def test_a_share_link_shows_utf_8_and_explains_its_end(
    console: WebDriver, node: RunningNode, s3: Any, bucket: str, tmp_path: Path
) -> None:
    for name, encoding in (("new.txt", "utf-8"), ("old.txt", "cp1252")):
        (tmp_path / name).write_text("Grüße aus Köln", encoding)
    folder(console, bucket)
    console.find_element(By.ID, "files").send_keys(f"{tmp_path}/new.txt\n{tmp_path}/old.txt")
    click(console, "[aria-label='Share new.txt']")
    click(console, "#sharing [type=submit]")
    await_text(console, "if the object is replaced, it gives the new content")
    link = page_wait(console).until(lambda page: page.find_element(By.ID, "shared").get_attribute("value"))
    console.get(str(link))
    await_text(console, "Grüße aus Köln")
    assert s3.head_object(Bucket=bucket, Key="old.txt")["ContentType"] == "text/plain"
    s3.delete_object(Bucket=bucket, Key="new.txt")
    console.refresh()
    await_text(console, "The shared file has been deleted or moved.")

    key, host = SigningKey(node.access_key, node.secret_key, "", node.region), node.url.partition("://")[2]
    query, past = [("x-anvil-origin", node.url)], time.time() - 120
    path = presign(
        key, "GET", f"/{bucket}/old.txt", headers={"host": host}, query=query, expires_seconds=60, now_seconds=past
    )
    console.get(node.url + path)
    await_text(console, "This link has expired. Ask the sender for a new link.")


def test_compressed_text_and_csv_from_windows_have_previews(console: WebDriver, s3: Any, bucket: str) -> None:
    small = gzip.compress(b'{"city": "Bonn"}')
    large = gzip.compress(json.dumps({"city": "Bonn", "rest": random.Random(1).randbytes(600_000).hex()}).encode())
    for key, body, attributes in (
        ("a.csv", b"city,count\nBonn,1", {"ContentType": "application/vnd.ms-excel"}),
        ("b.json.gz", small, {"ContentType": "application/gzip"}),
        ("c.json", small, {"ContentType": "application/json", "ContentEncoding": "gzip"}),
        ("d.json", large, {"ContentType": "application/json", "ContentEncoding": "gzip"}),
    ):
        s3.put_object(Bucket=bucket, Key=key, Body=body, **attributes)
        console.get(admin_url(console, page_of(bucket, key)))
        await_text(console, "Bonn")
        assert ("Only the beginning is shown." in console.page_source) == (body is large)
