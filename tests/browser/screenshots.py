"""Take the console screenshots in docs/images from a new node with sample data.

`make screenshots` runs this module. Its name keeps it out of the test suite, because it overwrites committed files.
"""

from __future__ import annotations

import io
from collections.abc import Iterator
from typing import Any

import pytest
from PIL import Image
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.remote.webdriver import WebDriver

from tests.browser.test_console import admin_url, await_text
from tests.browser.test_objects import folder
from tests.browser.test_search import await_hits, type_search
from tests.support.node_process import ROOT, RunningNode, running_node

BUCKET = "documents"
DOCUMENTS = {
    "contracts/hosting.txt": "Each invoice is due within 30 days. A late payment incurs a fee of two percent.",
    "invoices/reminder.txt": "Payment of invoice 1042 is two weeks late. Please transfer the amount by Friday.",
    "meeting-notes.md": "Three invoices were sent late in March, so billing moves to the first day of the month.",
    "office.json": '{"city": "Lisbon", "desks": 24}',
    "sales.csv": "month,region,orders,revenue\nJanuary,North,412,18540\nFebruary,North,388,17460\n",
}


@pytest.fixture(scope="session")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningNode]:
    """Start a node with six stores, so that the console shows the usual 4+2 profile."""
    with running_node(tmp_path_factory.mktemp("node"), stores=6, workers=1) as started:
        yield started


def add_sample_data(s3: Any) -> None:
    for bucket in (BUCKET, "backups", "photos"):
        s3.create_bucket(Bucket=bucket)
    s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
    rule = {"ID": "expire-drafts", "Status": "Enabled", "Filter": {"Prefix": "drafts/"}, "Expiration": {"Days": 30}}
    s3.put_bucket_lifecycle_configuration(Bucket=BUCKET, LifecycleConfiguration={"Rules": [rule]})
    for key, text in DOCUMENTS.items():
        s3.put_object(Bucket=BUCKET, Key=key, Body=text.encode(), Tagging="team=finance")
    s3.put_object(Bucket="backups", Key="monday.tar", Body=bytes(24 << 20))
    s3.put_object(Bucket="photos", Key="harbor.raw", Body=bytes(6 << 20))


def save(console: WebDriver, name: str, expected_text: str) -> None:
    """Wait for the text to appear, then save the window as a PNG with a palette, which keeps the file small."""
    await_text(console, expected_text)
    console.execute_async_script("document.fonts.ready.then(() => arguments[0]())")
    image = Image.open(io.BytesIO(console.get_screenshot_as_png())).convert("RGB")
    image = image.quantize(method=Image.Quantize.MAXCOVERAGE, kmeans=1)
    image.save(ROOT / "docs" / "images" / f"console-{name}.png", optimize=True)


@pytest.mark.parametrize("browser", ["desktop"], indirect=True)
def test_take_screenshots(console: WebDriver, s3: Any) -> None:
    add_sample_data(s3)
    folder(console, BUCKET)
    save(console, "objects", "sales.csv")
    console.find_element(By.PARTIAL_LINK_TEXT, "sales.csv").click()
    save(console, "preview", "February")

    folder(console, BUCKET)
    type_search(console, "late invoice")
    await_text(console, "This bucket has no text index")
    console.find_element(By.XPATH, "//button[text()='Create a text index']").send_keys(Keys.ENTER)
    await_hits(console, ["contracts/hosting.txt", "invoices/reminder.txt", "meeting-notes.md"])
    save(console, "search", "two weeks")

    for name, path, expected_text in (
        ("settings", f"control/bucket/settings/{BUCKET}/lifecycle/", "Lifecycle"),
        ("cluster", "control/node/cluster/", "Cluster"),
        ("overview", "", "Last changes"),
    ):
        console.get(admin_url(console, path))
        save(console, name, expected_text)
