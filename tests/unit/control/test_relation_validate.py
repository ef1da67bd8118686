"""`anvil relation validate` checks SpiceDB validation files."""

from __future__ import annotations

import io
import json
import re
from pathlib import Path
from typing import Any

import pytest
from django.core.management import CommandError, call_command

FILE = """\
schema: |-
  definition user {}
  caveat daytime(hour int) { hour < 18 }
  definition document {
    relation reader: user | user:* | user with daytime
    relation banned: user
    permission read = reader - banned
  }
relationships: |-
  // Jürgen's documents
  document:plan#reader@user:ann
  document:plan#reader@user:cem[daytime]
  document:news#reader@user:*
  document:news#banned@user:bob
assertions:
  assertTrue:
    - 'document:plan#read@user:cem with {"hour": 9}'
  assertFalse: ["document:news#read@user:bob"]
  assertCaveated: ["document:plan#read@user:cem"]
validation:
  document:plan#read:
    - "[user:ann] is <document:plan#reader>"
    - "[user:cem[...]] is <document:plan#reader>"
  document:news#read:
    - "[user:* - {user:bob}] is <document:news#reader>"
"""


def validate(folder: Path, text: str, encoding: str = "utf-8") -> Any:
    (folder / "file").write_text(text, encoding, newline="\r\n")
    output = io.StringIO()
    call_command("relation_validate", folder / "file", "--format=json", stdout=output)
    return json.loads(output.getvalue())


@pytest.mark.parametrize("encoding", ["utf-16", "utf-8-sig"])
def test_a_valid_file(tmp_path: Path, encoding: str) -> None:
    counts = {"relationships": 4, "assertions": 3, "expected_subject_lists": 2}
    assert validate(tmp_path, FILE, encoding) == {"definitions": ["document", "user"], **counts}


def test_a_schema_file_is_found_beside_the_validation_file(tmp_path: Path) -> None:
    (tmp_path / "a.zed").write_text("definition user {}", "utf-16")
    assert validate(tmp_path, "schemaFile: a.zed\nassertions:\nvalidation: null")["definitions"] == ["user"]


@pytest.mark.parametrize(
    ("old", "new", "status", "message"),
    [
        ('"hour": 9', '"hour": 19', 1, "is denied, but should be allowed"),
        (" - banned", "", 1, "line 18: document:news#read@user:bob is allowed, but should be denied"),
        ("news#read@", "news#raed@", 1, "document#raed"),
        ("news#banned@", "news#owner@", 1, "line 14: "),
        ("[user:ann]", "[user:eve]", 1, "does not have user:eve"),
        ("[user:ann]", "[user:eve]", 1, "also has user:ann"),
        (" - {user:bob}", "", 1, "also has the exception user:bob"),
        ("relation banned", "relatoin banned", 2, "line 6, column"),
        ("assertFalse", "assertfalse", 2, "line 18, column 3"),
        ("assertFalse", "assertTrue", 2, "is repeated"),
        ("  assertFalse", "\tassertFalse", 2, "not valid YAML"),
        pytest.param(FILE, "// nothing", 2, "has no definitions", id="empty"),
        pytest.param(FILE, "schemaFile: missing.zed", 2, "missing.zed: No such file", id="missing"),
    ],
)
def test_a_mistake_is_reported(tmp_path: Path, old: str, new: str, status: int, message: str) -> None:
    with pytest.raises(CommandError, match=re.escape(message)) as caught:
        validate(tmp_path, FILE.replace(old, new))
    assert caught.value.returncode == status
