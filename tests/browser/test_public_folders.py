"""A person makes one folder public, sees that it is, and makes it private again."""

from __future__ import annotations

import json
import urllib.error
import urllib.request
from typing import Any
from urllib.parse import quote

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver

from tests.browser.test_console import await_text, broken_rules
from tests.browser.test_moves import access_page, contents, fill, start, step
from tests.browser.test_objects import click, folder
from tests.support.console_person import ConsolePerson
from tests.support.node_process import RunningNode
from tests.support.waiting import wait_until


def finish_double_click(console: Any, selector: str) -> None:
    """Send the second click of a double click to an element."""
    box = console.execute_script("return document.querySelector(arguments[0]).getBoundingClientRect()", selector)
    mouse = {"x": box["x"] + box["width"] / 2, "y": box["y"] + box["height"] / 2, "button": "left", "clickCount": 2}
    for kind in ("mousePressed", "mouseReleased"):
        console.execute_cdp_cmd("Input.dispatchMouseEvent", {"type": kind, **mouse})


def is_public(node: RunningNode, bucket: str, key: str) -> bool:
    try:
        with urllib.request.urlopen(f"{node.url}/{bucket}/{quote(key)}"):
            return True
    except urllib.error.HTTPError as error:
        with error:
            assert error.code == 403
        return False


def test_one_folder_becomes_public_and_private(console: WebDriver, node: RunningNode, s3: Any, bucket: str) -> None:
    fill(s3, bucket, dict.fromkeys(("a*/open", "ab/closed", "top"), "text"))
    own = {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{bucket}/x"}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": own}))
    folder(console, bucket, "a*/")
    console.find_element(By.LINK_TEXT, "Give access").click()
    page = console.current_url
    assert not console.find_elements(By.LINK_TEXT, "Public read")
    click(console, "#publish-folder")
    await_text(console, f"Make {bucket}/a*/ public?")
    assert not is_public(node, bucket, "a*/open")
    click(console, "#confirm")
    await_text(console, f"{bucket}/a*/ is public.")
    assert not broken_rules(console)
    wait_until(lambda: is_public(node, bucket, "a*/open"), "the folder is public")
    assert not any(is_public(node, bucket, key) for key in ("ab/closed", "top", ""))

    folder(console, bucket)
    assert [each.text.split() for each in console.find_elements(By.CSS_SELECTOR, "tbody .is-name")] == [
        ["a*/", "Public"],
        ["ab/"],
        ["top"],
    ]
    click(console, "[aria-label='Select top']")
    click(console, "#copy-selected")
    start(console, folder="a*/")
    await_text(console, f"Anyone can download what is in {bucket}/a*/")
    assert console.switch_to.active_element.text == "Cancel"
    finish_double_click(console, "#move-start")
    assert console.find_element(By.ID, "move-start").text == "Copy anyway"
    assert "a*/top" not in contents(s3, bucket)

    console.get(page)
    click(console, "[name=unpublish]")
    await_text(console, "No folder is public.")
    wait_until(lambda: not is_public(node, bucket, "a*/open"), "the folder is private")
    assert json.loads(s3.get_bucket_policy(Bucket=bucket)["Policy"])["Statement"] == [own]


def test_what_cannot_become_public_or_private_says_so(admin: ConsolePerson, s3: Any, bucket: str) -> None:
    page = access_page(admin, bucket)
    assert admin.post(page, publish="/", sure="yes")[0] == 400
    for name in ("a", "a/b"):
        assert admin.post(page, publish=name, sure="yes")[0] == 302
    admin.post(page, unpublish="a/b/")
    assert f"because {bucket}/a/ is still public" in admin.get(page)[1]
    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={"BlockPublicPolicy": True})
    status, refused = admin.post(page, publish="c/")
    assert (status, "public access block" in refused, 'value="c/"' in refused) == (400, True, True)


@pytest.mark.parametrize(
    "scope",
    [
        {"Resource": "BUCKET/a/*.pdf"},
        {"Resource": "BUCKET/a/new.pdf"},
        {"NotResource": "BUCKET/b/*"},
        {"Resource": "BUCKET/a/*", "Condition": {"Bool": {"aws:SecureTransport": "false"}}},
    ],
)
def test_other_public_statements_are_not_overlooked(
    admin: ConsolePerson, node: RunningNode, s3: Any, bucket: str, scope: dict[str, Any]
) -> None:
    fill(s3, bucket, {"b/secret": "text"})
    policy = json.dumps({"Statement": {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject"} | scope})
    s3.put_bucket_policy(Bucket=bucket, Policy=policy.replace("BUCKET", f"arn:aws:s3:::{bucket}"))

    def warning(key: str, folder: str, name: str) -> str:
        return str(step(admin, bucket, key, step="plan", folder=folder, name=name)["notes"]["public"])

    assert "without signing in" in warning("b/secret", "a", "new.pdf")
    assert "without signing in" in warning("b/", "", "a")
    assert (warning("b/secret", "b", "new.pdf"), warning("c/", "b", "c")) == ("", "")
    step(admin, bucket, "b/secret", folder="a", name="new.pdf")
    wait_until(lambda: is_public(node, bucket, "a/new.pdf"), "the warning was right")

    page = access_page(admin, bucket)
    assert "No folder is public" not in admin.get(page)[1]
    admin.post(page, publish="a/", sure="yes")
    admin.post(page, unpublish="a/")
    assert f"{bucket}/a/ is not private yet" in admin.get(page)[1]
