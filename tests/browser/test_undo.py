"""Folder sizes, undelete and rewind in the console."""

from __future__ import annotations

import io
import tarfile
import time
import uuid
from datetime import UTC, datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver
from selenium.webdriver.support.wait import WebDriverWait

from tests.browser.test_console import admin_url, await_text, broken_rules
from tests.browser.test_objects import await_names, click, folder, names
from tests.support.iceberg import ORDERS, Catalog, append
from tests.support.identities import allow, document
from tests.support.node_process import RunningNode
from tests.support.s3_node import App, refusal
from tests.support.waiting import next_second

ZONE = "America/St_Johns"


def use_zone(console: WebDriver) -> None:
    console.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": ZONE})
    console.refresh()


def enter_time(console: WebDriver, field: str, moment: datetime) -> None:
    script = "arguments[0].value = arguments[1]; arguments[0].dispatchEvent(new Event('change'))"
    console.execute_script(
        script, console.find_element(By.ID, field), f"{moment.astimezone(ZoneInfo(ZONE)):%Y-%m-%dT%H:%M:%S}"
    )


def listing(s3: Any, bucket: str) -> dict[str, str]:
    pages = s3.get_paginator("list_objects_v2").paginate(Bucket=bucket)
    return {each["Key"]: each["ETag"] for page in pages for each in page.get("Contents", [])}


def fill(s3: Any, bucket: str, count: int) -> None:
    for start in range(0, count, 1000):
        archive = io.BytesIO()
        with tarfile.open(fileobj=archive, mode="w") as tar:
            for number in range(start, min(count, start + 1000)):
                entry = tarfile.TarInfo(f"team/{number % 7}/{number}")
                entry.size = 8
                tar.addfile(entry, io.BytesIO(b"%8d" % number))
        s3.put_object(Bucket=bucket, Key="tar", Body=archive.getvalue(), Metadata={"snowball-auto-extract": "true"})


def delete_and_restore(console: WebDriver, s3: Any, count: int) -> dict[str, int]:
    """Delete and restore a folder with `count` ordinary objects. Return the seconds of each phase."""
    bucket, seconds = f"undo-{uuid.uuid4().hex[:8]}", {}
    s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    fill(s3, bucket, count)
    for key in ("team/earlier", "team/denied", "intact/a"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"text")
    s3.put_object(Bucket=bucket, Key="team/+link", Metadata={"anvil-link": "team/locked"})
    lock = {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": datetime.now(UTC) + timedelta(days=1)}
    locked = s3.put_object(Bucket=bucket, Key="team/locked", Body=b"text", **lock)["VersionId"]
    deny = allow("s3:PutObject", resource=f"arn:aws:s3:::{bucket}/team/denied", Effect="Deny", Principal="*")
    s3.put_bucket_policy(Bucket=bucket, Policy=document(deny))
    s3.delete_object(Bucket=bucket, Key="team/earlier")
    expected, since = listing(s3, bucket), next_second()[1]
    del expected["team/denied"]

    def phase(name: str, is_done: Any) -> None:
        started = time.monotonic()
        WebDriverWait(console, 60 + count / 15, 0.2 + count / 50_000).until(is_done)
        seconds[name] = round(time.monotonic() - started)

    use_zone(console)
    folder(console, bucket)
    await_text(console, "Current objects")
    click(console, "[aria-label='Delete team/']")
    click(console, "#deletion-start")
    phase("delete", lambda _: not s3.list_objects_v2(Bucket=bucket, Prefix="team/locked")["KeyCount"])
    await_names(console, ["intact/"])
    console.get(admin_url(console, f"control/bucket/objects/{bucket}/?deleted=1"))
    assert names(console) == ["team/"]
    click(console, "[aria-label='Select team/']")
    click(console, "#undo-selected")
    enter_time(console, "undo-time", since)
    note = console.find_element(By.ID, "undo-note")
    phase("plan", lambda _: "Planning" not in note.text)
    assert f"{count + 3:,} deleted objects will be restored" in note.text
    assert broken_rules(console) == []
    click(console, "#undo-start")
    phase("restore", lambda _: "Keep this page open" not in note.text)
    assert note.text == f"Finished: {count + 2:,} of {count + 3:,} changes made, 1 failed."
    await_text(console, "team/denied: Access Denied")
    assert listing(s3, bucket) == expected
    assert refusal(s3.delete_object, Bucket=bucket, Key="team/locked", VersionId=locked)[0] == 403
    click(console, "#undo-end")
    await_names(console, ["intact/", "team/"])
    return seconds


def test_a_deleted_folder_is_restored(console: WebDriver, s3: Any) -> None:
    delete_and_restore(console, s3, 110)
    await_text(console, "Current objects\n888 bytes (113)\nOld versions\n892 bytes (114)")
    await_text(console, "+ 892 bytes old versions")
    click(console, ".anvil-tabs [href*=overview]")
    await_text(console, f"Times in {ZONE}")
    await_text(console, "888 bytes (113)")
    assert broken_rules(console) == []


@pytest.mark.long
def test_a_folder_is_rewound_to_a_local_time(console: WebDriver, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="f/changed", Body=b"old")
    then = next_second()[0]
    for key in ("f/changed", "f/added"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"new")
    use_zone(console)
    folder(console, bucket, "f/")
    click(console, "#more-actions summary")
    click(console, "[data-shows=rewind]")
    enter_time(console, "at", then)
    click(console, "#rewind [type=submit]")
    await_text(console, f"As of {then.astimezone(ZoneInfo(ZONE)):%Y-%m-%d %H:%M:%S %Z}")
    click(console, "#undo-folder")
    await_text(console, "1 changed object will be reverted. 1 object without a version from that time")
    next_second()
    s3.put_object(Bucket=bucket, Key="f/unplanned", Body=b"new")
    click(console, "#undo-start")
    await_text(console, "f/unplanned: It was kept because it changed after the plan was made.")
    assert list(listing(s3, bucket)) == ["f/changed", "f/unplanned"]
    assert s3.get_object(Bucket=bucket, Key="f/changed")["Body"].read() == b"old"


@pytest.mark.long
def test_all_listed_deletions_are_restored_by_default(console: WebDriver, s3: Any, bucket: str) -> None:
    for key in ("f/a", "f/b", "c"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"text")
        s3.delete_object(Bucket=bucket, Key=key)
    folder(console, bucket)
    if not console.find_elements(By.LINK_TEXT, "Deleted objects"):
        assert console.execute_script("return innerWidth") < 768
        click(console, "#more-actions summary")
    console.find_element(By.LINK_TEXT, "Deleted objects").click()
    await_text(console, "2 objects, the last on")
    click(console, "#undo-folder")
    await_text(console, "3 deleted objects will be restored")
    assert console.find_element(By.ID, "undo-time").get_property("value") == ""
    assert broken_rules(console) == []


@pytest.mark.long
def test_a_rewind_leaves_tables_alone(console: WebDriver, node: RunningNode, s3: Any, bucket: str) -> None:
    catalog = Catalog(App(node.url, node.region, node.access_key, node.secret_key), bucket)
    table, then = catalog.create(), next_second()[0]
    table = catalog.call("POST", ORDERS, append(table))
    s3.put_object(Bucket=bucket, Key="added", Body=b"new")
    console.get(admin_url(console, f"control/bucket/objects/{bucket}/?at={then:%Y-%m-%dT%H:%M:%S}"))
    click(console, "#undo-folder")
    await_text(console, "Iceberg tables are not rewound: they need their 1 newer file.")
    click(console, "#undo-start")
    await_text(console, "Finished: 1 of 1 change made.")
    assert catalog.call("GET", ORDERS)["metadata"] == table["metadata"]


@pytest.mark.long
def test_a_rewind_leaves_out_what_a_rule_may_have_removed(console: WebDriver, s3: Any, bucket: str) -> None:
    then = next_second()[0]
    for key in ("added", "replaced", "replaced"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"new")
    rule = {"Status": "Enabled", "Filter": {}, "NoncurrentVersionExpiration": {"NewerNoncurrentVersions": 1}}
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})
    console.get(admin_url(console, f"control/bucket/objects/{bucket}/?at={then:%Y-%m-%dT%H:%M:%S}"))
    await_text(console, "A lifecycle rule may have removed versions of that time")
    click(console, "#undo-folder")
    await_text(console, "This leaves out 1 object whose earlier version a lifecycle rule may have removed.")
    click(console, "#undo-start")
    await_text(console, "Finished: 1 of 1 change made.")
    assert list(listing(s3, bucket)) == ["replaced"]
