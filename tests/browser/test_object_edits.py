"""An object's page changes only what the person saw, keeps what they typed, and reports what happened."""

from __future__ import annotations

import re
from typing import Any

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver

from tests.browser.test_console import admin_url, await_text
from tests.support.console_person import ConsolePerson


def page_of(bucket: str, key: str = "file") -> str:
    return f"control/bucket/objects/{bucket}/object/?key={key}"


def seen_on(admin: ConsolePerson, page: str) -> str:
    return str(re.findall(r'name="seen" value="(\w+)"', admin.get(page)[1])[0])


def edit(admin: ConsolePerson, page: str, **fields: str | list[str]) -> tuple[int, str]:
    return admin.post(page, action="edit", seen=seen_on(admin, page), **fields)


def tags_of(s3: Any, bucket: str, key: str = "file") -> dict[str, str]:
    return {tag["Key"]: tag["Value"] for tag in s3.get_object_tagging(Bucket=bucket, Key=key)["TagSet"]}


def set_versioning(s3: Any, bucket: str, status: str) -> None:
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": status})


def test_no_version_is_destroyed_while_versioning_is_suspended(admin: ConsolePerson, s3: Any, bucket: str) -> None:
    old = s3.put_object(Bucket=bucket, Key="file", Body=b"old")["VersionId"]
    set_versioning(s3, bucket, "Suspended")
    s3.put_object(Bucket=bucket, Key="file", Body=b"new")
    admin.post(page_of(bucket), action="restore", version=old)
    assert "a restore could destroy versions" in admin.get(page_of(bucket))[1]
    assert s3.get_object(Bucket=bucket, Key="file")["Body"].read() == b"new"

    set_versioning(s3, bucket, "Enabled")
    s3.put_object(Bucket=bucket, Key="file", Body=b"newest")
    set_versioning(s3, bucket, "Suspended")
    status, page = edit(admin, page_of(bucket), metadata_name="a", metadata_value="b")
    assert (status, "would destroy the earlier version" in page) == (409, True)
    assert s3.get_object(Bucket=bucket, Key="file", VersionId="null")["Body"].read() == b"new"


def test_undelete_brings_back_what_was_deleted_twice(admin: ConsolePerson, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="file", Body=b"text")
    first, second = (s3.delete_object(Bucket=bucket, Key="file")["VersionId"] for _ in range(2))
    admin.post(page_of(bucket), action="undelete", version=first)
    assert "Nothing was restored" in admin.get(page_of(bucket))[1]
    admin.post(page_of(bucket), action="undelete", version=second)
    assert "The object is back." in admin.get(page_of(bucket))[1]
    assert s3.get_object(Bucket=bucket, Key="file")["Body"].read() == b"text"


def test_a_stale_form_is_refused(admin: ConsolePerson, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="file", Body=b"text", ContentType="text/plain")
    page = page_of(bucket)
    seen = seen_on(admin, page)
    assert admin.post(page, action="edit", seen=seen, tag_name="first", tag_value="1")[0] == 302
    status, shown = admin.post(page, action="edit", seen=seen, tag_name="second", tag_value="2")
    assert (status, 'value="second"' in shown, tags_of(s3, bucket)) == (409, True, {"first": "1"})

    seen = seen_on(admin, page)
    s3.put_object(Bucket=bucket, Key="file", Body=b"picture", ContentType="image/jpeg", Metadata={"by": "ann"})
    assert admin.post(page, action="edit", seen=seen, metadata_name="", **{"content-type": "text/plain"})[0] == 409
    found = s3.head_object(Bucket=bucket, Key="file")
    assert (found["ContentType"], found["Metadata"]) == ("image/jpeg", {"by": "ann"})


def test_a_refused_form_keeps_its_rows_and_names_the_rule(admin: ConsolePerson, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="file")
    for field, name, value, problem in (
        ("tag", "", "orphan", "This value needs a name."),
        ("tag", "kept", "again", "The name “kept” is used twice."),
        ("tag", "price", "5%", "A tag cannot contain “%”."),
        ("tag", "long", "x" * 257, "can have 256 characters"),
        ("metadata", "KEPT", "again", "The name “kept” is used twice."),
        ("metadata", "two words", "text", "“two words” cannot be a name."),
    ):
        rows = {f"{field}_name": ["kept", name], f"{field}_value": ["typed", value]}
        status, page = edit(admin, page_of(bucket), **rows)
        assert status == 400
        assert all(text in page for text in (problem, 'value="typed"', f'value="{value}"')), problem
    assert (tags_of(s3, bucket), s3.head_object(Bucket=bucket, Key="file")["Metadata"]) == ({}, {})


def test_metadata_and_tags_are_saved_together(console: WebDriver, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="file", Body=b"text", Metadata={"by": "ann"}, Tagging="team=blue")
    console.get(admin_url(console, page_of(bucket)))
    for label, text in (("Value 1", "a"), ("Tag 2", "due date"), ("Value of tag 2", "1+1")):
        console.find_element(By.CSS_SELECTOR, f"[aria-label='{label}']").send_keys(text)
    console.find_element(By.CSS_SELECTOR, "[value=edit]").click()
    await_text(console, "Saved the metadata and the tags.")
    assert tags_of(s3, bucket) == {"team": "blue", "due date": "1+1"}
    assert s3.head_object(Bucket=bucket, Key="file")["Metadata"] == {"by": "anna"}
    console.find_element(By.CSS_SELECTOR, "[value=edit]").click()
    await_text(console, "There was no change to save.")
    assert len(s3.list_object_versions(Bucket=bucket)["Versions"]) == 2


@pytest.mark.parametrize("name", ["..", ".", " ", "a/../b"])
def test_folders_that_cannot_be_used_are_not_created(admin: ConsolePerson, s3: Any, bucket: str, name: str) -> None:
    pages = f"control/bucket/objects/{bucket}/"
    admin.post(pages, name=name)
    assert "was not created" in admin.get(pages)[1]
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0
    if name.strip():
        status, answer = admin.request(f"{pages}upload/", step="begin", key=f"{name}/file", size=1 << 30)
        assert (status, "Rename that first" in answer["error"]) == (400, True)
