"""Deletes and restores a folder of 100,000 objects in Chromium.

Run it with `make proof NAME=undelete`, and add `OBJECTS=2000` for a smaller folder.
"""

from __future__ import annotations

import os
import time
from typing import Any

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver

from tests.browser.test_console import await_text
from tests.browser.test_objects import click
from tests.browser.test_undo import delete_and_restore

COUNT = int(os.environ.get("OBJECTS", "100000"))


@pytest.mark.timeout(600 + COUNT // 10)
@pytest.mark.parametrize("browser", ["desktop"], indirect=True)
def test_a_large_folder_is_restored(console: WebDriver, s3: Any) -> None:
    print("Seconds:", delete_and_restore(console, s3, COUNT))
    await_text(console, "Current objects")
    if "Partly counted" in console.find_element(By.ID, "folder-sizes").text:
        started = time.monotonic()
        click(console, "#folder-sizes button")
        await_text(console, "Count again")
        print(f"Counting the rest took {time.monotonic() - started:.1f} seconds.")
        console.refresh()
    await_text(console, f"({COUNT + 3:,})\nOld versions")
    await_text(console, f"({COUNT + 4:,})\nUnfinished uploads")
