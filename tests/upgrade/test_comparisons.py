"""The comparisons complain of what would break somebody, and of nothing else."""

from __future__ import annotations

import pytest

from tests.upgrade import reference_pages
from tests.upgrade.differences import differences
from tests.upgrade.native_schema import compiled, native
from tests.upgrade.rest_schema import rest

OPTIONS = """
| variable | flag | kind | default | also accepted |
|---|---|---|---|---|
| `A` | `--a` | text | `1` | `OLD_A` |
| `B` | `--b` | text | not set |  |
"""
COMMANDS = """
## buckets_list

| argument | meaning |
|---|---|
| `--format` (table, json) | default: table |
| `--limit` | rows |

## verify
"""
PROTO = """
syntax = "proto3"; package t;
message M { string a = 1; message N { int64 b = 1; } }
service S { rpc Do(M) returns (M); }
"""


@pytest.mark.parametrize(
    ("compare", "page", "change", "complaint"),
    [
        (reference_pages.options, OPTIONS, ("`1`", "`2`"), "option A: default was `1`, is `2`"),
        (reference_pages.options, OPTIONS, ("`OLD_A`", ""), "option A is not taken as OLD_A any more"),
        (reference_pages.options, OPTIONS, ("| `B` |", "| `C` |"), "option B is gone"),
        (reference_pages.options, OPTIONS, ("`--b`", "`--bb`"), "option B: flag was `--b`, is `--bb`"),
        (reference_pages.commands, COMMANDS, (", json", ""), "buckets_list --format does not take ['json'] any more"),
        (reference_pages.commands, COMMANDS, ("`--limit`", "`--most`"), "buckets_list does not take --limit any more"),
        (reference_pages.commands, COMMANDS, ("| rows", "| required; rows"), "buckets_list needs `--limit` now"),
        (reference_pages.commands, COMMANDS, ("## verify", "## check"), "command verify is gone"),
    ],
)  # fmt: skip
def test_pages(compare: object, page: str, change: tuple[str, str], complaint: str) -> None:
    assert callable(compare)
    assert list(compare(page, page)) == []
    assert list(compare(page, page.replace(*change))) == [complaint]


def test_an_option_may_get_another_name_beside_the_old_one() -> None:
    renamed = OPTIONS.replace("| `B` | `--b` | text | not set |  |", "| `C` | `--b` | text | not set | `B` |")
    assert list(reference_pages.options(OPTIONS, renamed)) == []


def document(request: dict[str, object], reply: dict[str, object]) -> dict[str, object]:
    def body(schema: object) -> dict[str, object]:
        return {"content": {"application/json": {"schema": schema}}}

    return {"paths": {"/a/": {"post": {"requestBody": body(request), "responses": {"200": body(reply)}}}}}


def test_rest() -> None:
    def thing(*required: str, **properties: str) -> dict[str, object]:
        fields = {name: {"type": kind} for name, kind in properties.items()}
        return {"type": "object", "properties": fields, "required": list(required)}

    old = document(thing("a", a="string"), thing(b="integer"))
    assert list(rest(old, document(thing("a", a="string", c="string"), thing(b="integer", d="string")))) == []
    found = list(rest(old, document(thing("a", "c", a="integer", c="string"), thing(d="string"))))
    assert found == [
        "POST /a/ request needs ['c'] now",
        "POST /a/ request: a was string, is integer",
        "POST /a/ reply has lost b",
    ]
    assert list(rest(old, {"paths": {}})) == ["POST /a/ is gone"]


def test_native() -> None:
    old = compiled({"t.proto": PROTO})
    assert list(native(old, compiled({"t.proto": PROTO.replace("string a = 1;", "string a = 1; bytes z = 9;")}))) == []
    for change in (
        ("string a", "string z"),
        ("int64 b", "int32 b"),
        ("string a = 1", "string a = 2"),
        ("Do(M)", "Done(M)"),
    ):
        assert len(list(native(old, compiled({"t.proto": PROTO.replace(*change)})))) == 1, change


def test_answers() -> None:
    before = {"a": [1, {"b": "x"}], "c": None}
    assert list(differences(before, {"a": [1, {"b": "x", "new": 1}], "c": None, "d": 2})) == []
    assert list(differences(before, {"a": [1, {"b": "y"}]})) == [
        "/a[1]/b: was 'x', is 'y'",
        "/c: was None, is not there any more",
    ]
    assert len(list(differences([1, 2], [1]))) == 1
