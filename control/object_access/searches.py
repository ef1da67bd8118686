"""Searches a bucket and manages its text index through S3 requests, so that the gateway enforces permissions."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Final

from control.object_access.client import BucketObjects, StoreRefusal
from control.object_access.highlight import Part, marked
from control.object_access.search_box import TypedSearch
from dataplane.search.model.query_tree import MAX_TERMS, Term, parse_tree

_INDEX: Final = [("searchIndex", "")]
_NONE: Final = "NoSuchConfiguration"
_NOT_READY: Final = 503


@dataclass(frozen=True, slots=True)
class Hit:
    key: str
    size: int
    modified: datetime
    snippet: Sequence[Part]
    labels: Mapping[str, str]
    """The object's tags and metadata."""
    partial: str
    """A description of what is missing, if only part of the object's text is indexed."""


@dataclass(frozen=True, slots=True)
class Found:
    hits: Sequence[Hit] = ()
    next_token: str = ""
    is_incomplete: bool = False
    """Whether the search stopped before it had examined all objects."""
    any_word: bool = False
    """Whether the search matched any of the words instead of all."""
    names_only: bool = False
    notices: Mapping[str, str] = field(default_factory=dict)
    """The messages of the search's notices, by code."""


@dataclass(frozen=True, slots=True)
class IndexState:
    is_ready: bool
    is_building: bool
    prefix: str
    suffix: str
    """The prefix and the suffix of the keys that the index covers."""
    failed: Mapping[str, str]
    """The first objects whose text could not be indexed, as reasons by key."""
    fields_only: bool
    more_failed: bool


def search(
    objects: BucketObjects, typed: TypedSearch, *, prefix: str, token: str, limit: int, any_word: bool = False
) -> Found | None:
    """Return one page of hits, or None while the text index is unavailable. Raises `StoreRefusal`."""
    any_word = any_word or len(typed.text.split()) > MAX_TERMS
    asked = {**typed.document(), "any_word": any_word, "names_while_building": True, "limit": limit, "token": token}
    query = [("search", ""), *([("prefix", prefix)] if prefix else [])]
    try:
        page = json.loads(objects.ask("POST", query=query, body=json.dumps(asked).encode()).body)
    except StoreRefusal as refusal:
        if typed.text and refusal.status == _NOT_READY:
            return None
        raise
    wanted = parse_tree(typed.text, any_word=any_word).terms if typed.text else ()
    return Found(
        [_hit(each, wanted, page.get("word_forms", ())) for each in page["hits"]],
        page["next_token"] or "",
        page["incomplete"],
        any_word,
        page.get("names_only", False),
        {notice["code"]: notice["message"] for notice in page.get("notices", ())},
    )


def index_of(objects: BucketObjects) -> IndexState | None:
    """Return the state of the bucket's text index, or None if it has none. Raises `StoreRefusal`."""
    try:
        found = json.loads(objects.ask("GET", query=_INDEX).body)
    except StoreRefusal as refusal:
        if refusal.code == _NONE:
            return None
        raise
    is_ready = found["state"] == "ready"
    return IndexState(
        is_ready,
        not is_ready or found["rebuilding"],
        found["prefix"],
        found["suffix"],
        dict(found["failed"]),
        found.get("fields_only", False),
        "next_after" in found or "incomplete" in found,
    )


def make_index(objects: BucketObjects, language: str) -> None:
    """Create a text index for the whole bucket, or rebuild the existing one."""
    objects.ask("PUT", query=_INDEX, body=json.dumps({"language": language}).encode())


def _hit(found: Mapping[str, Any], wanted: Sequence[Term], word_forms: Sequence[str]) -> Hit:
    return Hit(
        found["key"],
        found["size"],
        datetime.fromisoformat(found["modified"]),
        marked(found.get("snippet", ""), wanted, word_forms),
        {**found.get("metadata", {}), **found.get("tags", {})},
        found.get("partial", ""),
    )
