"""Names of buckets and keys as ids of a schema."""

from __future__ import annotations

import random

import pytest

from dataplane.errors import InvalidArgument
from dataplane.relations.bucket_schema import (
    DEFAULT_SCHEMA,
    MAX_FOLDERS,
    ancestor_refs,
    decode_object_id,
    object_id,
    refs_for_key,
)
from dataplane.relations.relationship import check_id, parse_relationship
from dataplane.relations.schema_parser import parse_schema
from dataplane.relations.schema_validation import check_relationship, check_schema


def test_every_name_has_one_id_and_every_id_one_name() -> None:
    chance = random.Random(5)
    names = {"".join(chance.choices("a/=.2E é\U0001f600|-+_\x01%", k=chance.randint(1, 12))) for _ in range(2_000)}
    ids = {object_id(name): name for name in names}
    assert len(ids) == len(names)
    for identity, name in ids.items():
        check_id(identity)
        assert decode_object_id(identity) == name
    assert [decode_object_id(identity) for identity in ("a=41", "a=2e", "a=FF", "a=")] == [None] * 4


def test_an_id_that_cannot_be_is_explained() -> None:
    with pytest.raises(InvalidArgument, match="write =2E"):
        parse_relationship("object:photos/cat.jpg#reader@user:ann")


def test_what_a_key_lies_in_is_bounded() -> None:
    assert [str(each) for each in ancestor_refs("my.bucket", "a//b/c")] == [
        "bucket:my=2Ebucket",
        "folder:my=2Ebucket/a",
        "folder:my=2Ebucket/a/",
        "folder:my=2Ebucket/a//b",
    ]
    assert len(ancestor_refs("photos", "a/" * 500)) == 1 + MAX_FOLDERS
    assert [each.type for each in refs_for_key("photos", "é" * 500)] == ["bucket"]  # its id would be too long


def test_the_ready_schema_makes_sense() -> None:
    schema = parse_schema(DEFAULT_SCHEMA)
    check_schema(schema)
    for text in ("bucket:photos#reader@user:*", "folder:photos/a#writer@group:x#member", "group:x#member@role:r"):
        check_relationship(schema, parse_relationship(text))
