"""Objects on a tier in the object browser."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver

from tests.browser.test_console import admin_url, await_text, broken_rules
from tests.browser.test_objects import click, folder
from tests.support.node_process import RunningNode
from tests.support.programs.faulty_proxy import Fault, FaultyProxy, faulty_proxy
from tests.support.programs.other_stores import OtherStore, minio
from tests.support.s3_node import App
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

__all__ = ["minio"]


@pytest.fixture
def proxy(node: RunningNode, minio: OtherStore, bucket: str, tmp_path: Path) -> Iterator[FaultyProxy]:
    """The way to a tier that has the bucket's name in capital letters."""
    minio.s3().create_bucket(Bucket=bucket)
    (secret := tmp_path / "secret").write_text(minio.secret_key)
    keys = ("--access-key", minio.access_key, "--secret-key-file", str(secret))
    with faulty_proxy(minio.url) as started:
        node.manage("tiers_create", bucket.upper(), "--url", started.url, "--bucket", bucket, *keys)
        yield started


def test_a_tiered_object_shows_its_class_its_outage_and_its_restore(
    console: WebDriver, node: RunningNode, s3: Any, bucket: str, proxy: FaultyProxy
) -> None:
    tier, app = bucket.upper(), App(node.url, node.region, node.access_key, node.secret_key)
    version = s3.put_object(Bucket=bucket, Key="film", Body=bytes(2 << 20), StorageClass=tier)["VersionId"]
    s3.put_object(Bucket=bucket, Key="notes", Body=b"text")
    folder(console, bucket)
    assert [cell.text for cell in console.find_elements(By.CSS_SELECTOR, "td.is-class")] == [tier, "STANDARD"]
    assert broken_rules(console) == []

    tiers = admin_url(console, "metadata/tierrow/")
    wait_until(lambda: console.get(tiers) or "in 1 version" in console.page_source, "the object is on the tier")
    console.find_element(By.LINK_TEXT, tier).click()
    console.find_element(By.ID, "test").click()
    await_text(console, "passed the test")
    proxy.fail(Fault.RESET)
    console.find_element(By.ID, "test").click()
    await_text(console, "State: failing")
    console.get(admin_url(console, f"control/bucket/objects/{bucket}/download/?key=film"))
    await_text(console, "film cannot be downloaded.")
    await_text(console, tier)
    console.find_element(By.LINK_TEXT, "Back to the folder").click()
    await_text(console, "notes")
    console.get(admin_url(console, f"control/bucket/objects/{bucket}/object/?key=film"))
    assert tier in console.find_element(By.CSS_SELECTOR, "[aria-label=Versions]").text
    click(console, "#tier-restore button")
    await_text(console, "in progress")
    assert not console.find_elements(By.ID, "tier-restore")
    assert broken_rules(console) == []
    proxy.recover()
    wait_until(lambda: "expiry-date" in app.raw("HEAD", f"/{bucket}/film").headers["x-amz-restore"], "it is restored")
    s3.delete_object(Bucket=bucket, Key="film", VersionId=version)
