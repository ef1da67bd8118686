"""Replacing a failed drive in the console."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver

from tests.browser.test_console import await_text
from tests.browser.waiting import page_wait
from tests.support.console_person import ConsolePerson
from tests.support.node_process import running_node
from tests.support.s3_node import App
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

REPAIR = "control/store/repair/"


@pytest.mark.parametrize("browser", ["desktop"], indirect=True)
def test_a_failed_drive_is_replaced_and_refilled(browser: WebDriver, tmp_path: Path) -> None:
    def press(label: str) -> None:
        button = f"//button[@aria-label='{label}' or normalize-space()='{label}']"
        page_wait(browser).until(lambda page: page.find_element(By.XPATH, button)).click()

    def reload_until(text: str) -> None:
        wait_until(lambda: text in admin.get(REPAIR)[1], f"the page says {text!r}", pause_seconds=0.5)
        browser.get(url + REPAIR)

    with running_node(tmp_path / "node", stores=4, workers=1) as node:
        url, drive = node.credentials["ANVIL_ADMIN_URL"], node.storage[3]
        admin = ConsolePerson(node, node.credentials["ANVIL_ADMIN_USER"], node.credentials["ANVIL_ADMIN_PASSWORD"])
        for cookie in admin.cookies:
            browser.execute_cdp_cmd("Network.setCookie", {"name": cookie.name, "value": cookie.value, "url": url})
        s3 = App(node.url, node.region, node.access_key, node.secret_key).s3()
        s3.create_bucket(Bucket="photos")
        s3.put_object(Bucket="photos", Key="large", Body=bytes(range(256)) * 4096)
        shards = [path for path in (drive / "shards").rglob("*") if path.is_file()]
        assert shards

        shutil.move(drive, tmp_path / "failed")
        drive.mkdir()
        (drive / "photo.jpg").touch()
        reload_until("was emptied")
        press("Replace drive 4")
        press("Replace drive")
        await_text(browser, "only an empty drive can replace")
        assert [path.name for path in drive.iterdir()] == ["photo.jpg"]

        (drive / "photo.jpg").unlink()
        press("Replace drive 4")
        press("Replace drive")
        await_text(browser, "Drive 4 was replaced.")
        assert "is lost" not in browser.page_source
        wait_until(lambda: all(path.exists() for path in shards), "the shards are rebuilt")
        trail = admin.get("control/auditentry/?action=store.replace")[1]
        assert trail.count(f'title="user:{node.credentials["ANVIL_ADMIN_USER"]}"') == 1
