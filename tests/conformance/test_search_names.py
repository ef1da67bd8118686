"""Text searches that no index answers: objects are found by the words of their keys."""

from __future__ import annotations

import json
from datetime import timedelta
from io import StringIO
from typing import Any

import pytest
from django.core.management import CommandError, call_command

from anvil_site.management.commands import search as search_command
from dataplane.search.notices import names_truncated
from tests.support.s3_node import App, S3Node
from tests.support.text_search import hits, keys, make_index

KEYS = ("2026/Quarterly-budget-2026.txt", "cat.jpg", "education.txt", "photos/MyCat12.png", "Résumé 合同终止.pdf")


def first_page(app: App, bucket: str, prefix: str = "", **query: Any) -> dict[str, Any]:
    reply = app.raw("POST", f"/{bucket}", f"search&prefix={prefix}", body=json.dumps(query).encode())
    assert reply.status == 200, reply.body
    page: dict[str, Any] = json.loads(reply.body)
    return page


def test_names_are_searched_without_an_index(s3_node: S3Node, s3: Any, bucket: str) -> None:
    app = s3_node.main
    for key in KEYS:
        s3.put_object(Bucket=bucket, Key=key, Body=b"walrus", Metadata={"kind": key[-3:]})
    assert [hit["key"] for hit in hits(app, bucket, "CAT", limit=1)] == ["cat.jpg", "photos/MyCat12.png"]
    assert keys(app, bucket, "budget OR resume") == {KEYS[0], KEYS[4]}
    assert keys(app, bucket, "同终") == {KEYS[4]}
    assert keys(app, bucket, "cat", filter={"kind": "png"}) == {KEYS[3]}
    assert keys(app, bucket, "cat", prefix="photos/") == keys(app, bucket, "cat", suffix=".png") == {KEYS[3]}
    assert keys(app, bucket, "walrus") == set()
    page = first_page(app, bucket, text="cat", facets=["kind"], limit=1)
    assert (page["names_only"], page["facets"]["values"]) == (True, {"kind": {"jpg": 1, "png": 1}})
    [notice] = page["notices"]
    assert notice["code"] == "no-index" and f"anvil index create s3://{bucket}" in notice["message"]
    s3.delete_object(Bucket=bucket, Key="cat.jpg")
    assert keys(app, bucket, "cat") == {KEYS[3]}


@pytest.mark.slow
def test_only_readable_names_are_found(s3_node: S3Node, s3: Any, bucket: str) -> None:
    for key in KEYS:
        s3.put_object(Bucket=bucket, Key=key)
    app = s3_node.add_app("default", ("bucket:list", bucket), ("object:read", f"{bucket}/photos/*"))
    assert keys(app, bucket, "cat", limit=1) == {KEYS[3]}
    assert first_page(app, bucket, text="cat", facets=["size"])["facets"]["counted"] == 1


@pytest.mark.slow
def test_keys_outside_the_index_follow_its_hits(s3_node: S3Node, s3: Any, bucket: str) -> None:
    app = s3_node.main
    for key in ("a/cat.txt", "a/dog.txt", "b/cat.jpg", "b/cat.txt", "b/dog.txt"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"a cat")
    make_index(app, bucket, prefix="b/", suffix=".txt")
    for limit in (1, 2, 3, 100):
        found = [hit["key"] for hit in hits(app, bucket, "cat", limit=limit)]
        assert (sorted(found[:2]), found[2:]) == (["b/cat.txt", "b/dog.txt"], ["a/cat.txt", "b/cat.jpg"])
    page = first_page(app, bucket, text="cat", facets=["size"])
    assert ([each["code"] for each in page["notices"]], page["facets"]["counted"]) == (["outside-index"], 4)
    assert "names_only" not in page and first_page(app, bucket, "a/", text="cat")["names_only"]
    assert "notices" not in first_page(app, bucket, "b/", text="cat", suffix=".txt")
    assert keys(app, bucket, "cat", names_only=True) == {"a/cat.txt", "b/cat.jpg", "b/cat.txt"}


def sign_commands_as(app: App, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("AWS_ENDPOINT_URL", app.url)
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", app.access_key)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", app.secret_key)
    monkeypatch.setenv("AWS_REGION", app.region)


def test_the_command_says_what_it_leaves_out(
    s3_node: S3Node, s3: Any, bucket: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    sign_commands_as(s3_node.main, monkeypatch)

    def search(*arguments: str) -> tuple[int, str]:
        output, errors = StringIO(), StringIO()
        call_command("search", f"s3://{bucket}", *arguments, stdout=output, stderr=errors)
        return len(output.getvalue().splitlines()), errors.getvalue()

    for number in range(3):
        s3.put_object(Bucket=bucket, Key=f"cat-{number}")
    assert search("--limit=2") == (2, "These are the first 2 hits, and there are more. Raise --limit, or use --all.\n")
    assert search("--limit=3") == search("--limit=1", "--all") == search("cat", "--names-only") == (3, "")
    assert f"anvil find s3://{bucket} --name=dog" in search("dog")[1]
    count, said = search("cat")
    assert count == 3 and said.startswith("Only names were searched")
    assert search("--where=modified>=2026") == (3, "")


def test_the_command_lists_every_file_without_text(
    s3_node: S3Node, s3: Any, bucket: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    sign_commands_as(s3_node.main, monkeypatch)
    names = [f"{number:03}.bin" for number in range(101)]
    for name in names:
        s3.put_object(Bucket=bucket, Key=name, Body=bytes(range(8)))
    make_index(s3_node.main, bucket)

    def show(*arguments: str) -> tuple[list[str], str]:
        output, errors = StringIO(), StringIO()
        call_command("index_show", f"s3://{bucket}", *arguments, stdout=output, stderr=errors)
        shown = json.loads(output.getvalue())
        assert shown["counts"] == {"reasons": {"binary": 101}, "complete": True}
        return [*shown["failed"]], errors.getvalue()

    assert show() == ([], "")
    assert show("--reason=binary") == (names[:100], "These are the first 100 files. Use --all for the rest.\n")
    assert show("--reason=binary", "--all") == (names, "")
    for wrong in ("reason=boring", "after=%00"):
        assert s3_node.main.raw("GET", f"/{bucket}", f"searchIndex&{wrong}").status == 400


def test_a_date_stands_for_its_whole_day(s3_node: S3Node, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="a", Metadata={"due": "2026-03-31T10:00:00Z"})
    today = s3.head_object(Bucket=bucket, Key="a")["LastModified"].date()

    def holding(field: str, value: object) -> set[str]:
        operands: dict[str, Any] = dict.fromkeys(("$eq", "$ne", "$lt", "$lte", "$gt", "$gte"), str(value))
        operands |= {"$in": [str(value)], "$nin": [str(value)]}
        return {name for name, each in operands.items() if keys(s3_node.main, bucket, "", filter={field: {name: each}})}

    same, later, earlier = (
        {"$eq", "$lte", "$gte", "$in"},
        {"$ne", "$nin", "$gt", "$gte"},
        {"$ne", "$nin", "$lt", "$lte"},
    )
    assert (
        holding("modified", today) == holding("modified", f"{today:%Y-%m}") == holding("modified", today.year) == same
    )
    assert holding("modified", today - timedelta(1)) == holding("due", "2026-03-30") == later
    assert holding("modified", today + timedelta(1)) == holding("modified", "9999-12-31") == earlier
    assert (holding("due", "2026-03-31"), holding("due", "2026-04-01")) == (same, earlier)


@pytest.mark.parametrize(
    ("arguments", "page", "message"),
    [
        (["--all"], {"incomplete": True}, "The result is incomplete"),
        (["--all"], {"notices": [names_truncated()._asdict()]}, "too many objects"),
        (["--count=team"], {"facets": {"complete": False}}, "Not all hits were counted"),
    ],
)
def test_the_command_fails_if_a_limit_has_cut_the_result(
    s3_node: S3Node, monkeypatch: pytest.MonkeyPatch, arguments: list[str], page: dict[str, Any], message: str
) -> None:
    """A real node reaches these limits only with tens of thousands of objects."""
    sign_commands_as(s3_node.main, monkeypatch)
    monkeypatch.setattr(search_command, "send_json_request", lambda *_: {"hits": [], "next_token": None, **page})
    with pytest.raises(CommandError, match=message):
        call_command("search", "s3://docs", "walrus", *arguments, stdout=StringIO(), stderr=StringIO())


def test_the_target_of_a_link_is_not_revealed(s3_node: S3Node, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="team/link", Metadata={"anvil-link": "hr/dismissal", "by": "ann"})
    app = s3_node.add_app("default", ("object:*", f"{bucket}/team/*"))
    page = first_page(app, bucket, "team/", facets=["anvil-link", "X-Amz-Meta-Anvil-Link"])
    assert [hit["metadata"] for hit in page["hits"]] == [{"by": "ann"}]
    assert "dismissal" not in str(page)
    for field in ("anvil-link", "X-Amz-Meta-Anvil-Link"):
        assert not first_page(app, bucket, "team/", filter={field: {"$startsWith": "hr/"}})["hits"]
    renamed = app.raw("PUT", f"/{bucket}/team/new", "renameObject", headers={"x-amz-rename-source": "team/link"})
    assert b"which you may not read" in renamed.body
    assert b"dismissal" not in renamed.body


def test_a_search_says_that_files_could_not_be_read(
    s3_node: S3Node, s3: Any, bucket: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    s3.put_object(Bucket=bucket, Key="hr/broken.pdf", Body=b"%PDF-1.7 truncated")
    s3.put_object(Bucket=bucket, Key="team/a.txt", Body=b"walrus")
    make_index(s3_node.main, bucket)

    def remarks(app: App, prefix: str, *arguments: str) -> str:
        sign_commands_as(app, monkeypatch)
        errors = StringIO()
        call_command("search", f"s3://{bucket}/{prefix}", *arguments, stdout=StringIO(), stderr=errors)
        return errors.getvalue()

    for word in ("walrus", "otter"):
        said = remarks(s3_node.main, "", word)
        assert f"anvil index show s3://{bucket}" in said
        assert "Nothing was found" not in said
    limited = s3_node.add_app("default", ("bucket:list", bucket), ("object:read", f"{bucket}/team/*"))
    assert remarks(limited, "", "otter").startswith("Nothing was found")
    assert remarks(s3_node.main, "team/", "otter").startswith("Nothing was found")
    assert remarks(s3_node.main, "", "otter", "--suffix=.txt").startswith("Nothing was found")
