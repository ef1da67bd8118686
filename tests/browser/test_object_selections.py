"""ZIP downloads and deletions of selections through a real node's console, for administrators and members."""

from __future__ import annotations

import io
import json
import random
import zipfile
from contextlib import ExitStack
from http.client import IncompleteRead
from typing import Any

import pytest

from tests.support.console_person import ConsolePerson
from tests.support.node_process import RunningNode
from tests.support.waiting import wait_until

MIB = 1024 * 1024
TREE = [{"folder": "tree/"}]


@pytest.fixture
def pages(bucket: str) -> str:
    return f"control/bucket/objects/{bucket}/"


def unzip(person: ConsolePerson, pages: str, items: list[dict[str, str]], **fields: str) -> dict[str, bytes]:
    with person.download(f"{pages}zip/", items=json.dumps(items), **fields) as response:
        assert response.status == 200
        with zipfile.ZipFile(io.BytesIO(response.read())) as archive:
            return {name: archive.read(name) for name in archive.namelist()}


def test_archive_holds_every_kind_of_object(admin: ConsolePerson, s3: Any, bucket: str, pages: str) -> None:
    files = {"tree/": b"", "tree/empty": b"", "tree/large": random.Random(1).randbytes(9 * MIB), "tree/sub/": b""}
    for key, content in files.items():
        s3.put_object(Bucket=bucket, Key=key, Body=content, ServerSideEncryption="AES256")
    first = s3.put_object(Bucket=bucket, Key="treetop", Body=b"first")["VersionId"]
    s3.put_object(Bucket=bucket, Key="treetop", Body=b"second")
    s3.put_object(Bucket=bucket, Key="tree/link", Metadata={"anvil-link": "treetop"})
    assert unzip(admin, pages, TREE) == files | {"tree/link": b"second"}
    assert unzip(admin, pages, [{"key": "treetop", "version": first}]) == {"treetop": b"first"}
    for items in ("", "[]", '[{"folder": "tree"}]', '[{"key": "\\ud800"}]', '[{"folder": null}]'):
        assert admin.post(f"{pages}zip/", items=items)[0] == 400


def test_unreadable_objects_are_never_dropped_silently(admin: ConsolePerson, s3: Any, bucket: str, pages: str) -> None:
    for key in ("tree/allowed", "tree/denied"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"text")
    s3.put_object(
        Bucket=bucket, Key="tree/sealed", Body=b"text", SSECustomerAlgorithm="AES256", SSECustomerKey="k" * 32
    )
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/*denied"}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [deny]}))
    _, check = admin.request(f"{pages}zip/check/", items=TREE)
    assert [line.partition(":")[0] for line in check["unreadable"]] == ["tree/denied", "tree/sealed"]
    with pytest.raises((IncompleteRead, ConnectionResetError)):
        unzip(admin, pages, TREE)
    files = unzip(admin, pages, TREE, skip="1")
    report = files.pop("MISSING-FILES.txt").decode().splitlines()
    assert [line.partition(":")[0] for line in report] == ['"tree/denied"', '"tree/sealed"']
    assert files == {"tree/allowed": b"text"}


def test_downloads_are_limited_and_fail_if_the_object_changes(
    admin: ConsolePerson, s3: Any, bucket: str, pages: str
) -> None:
    s3.put_object(Bucket=bucket, Key="tree/large", Body=bytes(40 * MIB))
    with ExitStack() as stack:

        def start() -> Any:
            return stack.enter_context(admin.download(f"{pages}zip/", items=json.dumps(TREE), skip="1"))

        running = [start() for _ in range(4)]
        assert [response.read(2) for response in running] == [b"PK"] * 4
        assert start().status == 429
        running.pop().close()
        wait_until(lambda: start().status == 200, "the cancelled download frees its slot")
        s3.put_object(Bucket=bucket, Key="tree/large", Body=b"x" * 40 * MIB)
        with pytest.raises((IncompleteRead, ConnectionResetError)):
            running[0].read()


def test_deletion_matches_what_the_dialog_said(admin: ConsolePerson, s3: Any, bucket: str, pages: str) -> None:
    for key in ("a", "a", "ab", "a/b"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"text")
    _, count = admin.request(f"{pages}delete/count/", items=[{"key": "a"}], all_versions=True)
    assert count == {"count": 2, "complete": True, "versioning": "enabled"}
    assert admin.request(f"{pages}delete/", key="a", all_versions=True)[1]["deleted"] == 2
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Suspended"})
    s3.put_object(Bucket=bucket, Key="c", Body=b"text")
    assert admin.request(f"{pages}delete/", keys=["c"], restorable=True)[0] == 409
    assert [each["Key"] for each in s3.list_object_versions(Bucket=bucket)["Versions"]] == ["a/b", "ab", "c"]
    assert ">null<" not in admin.get(f"{pages}object/?key=c")[1]


def test_member_reads_one_folder_and_nothing_else(node: RunningNode, s3: Any, bucket: str, pages: str) -> None:
    for key in ("tree/deep/bobcat.txt", "other/wildcat.txt"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"text")
    given = node.manage("access_give", "--bucket", f"{bucket}/tree/", "--new-user", "zoe", "--format", "json")
    member = ConsolePerson(node, "zoe", json.loads(given)["password"])
    member.replace_password(json.loads(given)["password"])
    for view in ("?", "?sort=-size&", "?at=2999-01-01&", "search/?"):
        status, page = member.get(f"{pages}{view}prefix=tree/&q=cat")
        assert (status, "Download bobcat.txt" in page) == (200, True), view
        assert not [text for text in ("wildcat", "Delete bobcat", "Upload files", "Lifecycle") if text in page]
        assert "wildcat" not in member.get(f"{pages}{view}prefix=other/&q=cat")[1]
    assert member.request(f"{pages}zip/check/", items=TREE)[1] == {"checked": 1, "unreadable": [], "next": None}
    assert unzip(member, pages, TREE) == {"tree/deep/bobcat.txt": b"text"}
    assert list(unzip(member, pages, [{"key": "other/wildcat.txt"}], skip="1")) == ["MISSING-FILES.txt"]
    assert member.request(f"{pages}delete/count/", items=TREE)[1]["count"] == 1
    for items in ([{"folder": ""}], [{"folder": "other/"}]):
        assert member.post(f"{pages}zip/", items=json.dumps(items))[0] == 403
        assert member.request(f"{pages}zip/check/", items=items)[0] == 403
        assert member.request(f"{pages}delete/count/", items=items)[0] == 403
        assert member.request(f"{pages}usage/", folders=[items[0]["folder"]])[0] == 403
        assert member.request(f"{pages}undo/", items=items, mode="rewind", time="2020-01-01")[0] == 403
    own, foreign = member.request(f"{pages}usage/", folders=["tree/", "other/"])[1]["totals"]
    assert (own["size"], foreign) == (4, {})
    _, step = member.request(f"{pages}undo/", items=TREE, mode="rewind", time="2020-01-01", newest=1e12)
    assert step["counts"] == {"failed": 1}

    s3.put_object(Bucket=bucket, Key="tree/shortcut", Metadata={"anvil-link": "other/wildcat.txt"})
    assert ">Link</td>" in member.get(f"{pages}?prefix=tree/")[1]
    page = member.get(f"{pages}object/?key=tree/shortcut")[1]
    assert ("This is a link to another object" in page, "wildcat" in page) == (True, False)
    share = f"{pages}object/?key=tree/deep/bobcat.txt"
    assert "X-Amz-Expires=5400" in member.post(share, action="share", share="90", unit="minute")[1]
    assert member.post(share, action="share", share="8", unit="day")[0] == 400
