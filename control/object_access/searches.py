"""Searches a bucket and manages its text index through S3 requests, so that the gateway enforces permissions."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Final

from control.object_access.client import BucketClient, GatewayError
from control.object_access.highlight import SnippetSegment, highlight_terms
from control.object_access.search_box import SearchBoxQuery
from dataplane.search.model.query_tree import MAX_TERMS, QueryTerm, parse_tree

_INDEX: Final = [("searchIndex", "")]
_NO_INDEX_CODE: Final = "NoSuchConfiguration"
_NOT_READY: Final = 503


@dataclass(frozen=True, slots=True)
class ConsoleHit:
    key: str
    size: int
    modified: datetime
    snippet: Sequence[SnippetSegment]
    labels: Mapping[str, str]
    """The object's tags and metadata."""
    partial: str
    """A description of what is missing, if only part of the object's text is indexed."""


@dataclass(frozen=True, slots=True)
class ConsoleSearchPage:
    hits: Sequence[ConsoleHit] = ()
    next_token: str = ""
    is_incomplete: bool = False
    """Whether the search stopped before it had examined all objects."""
    any_word: bool = False
    """Whether the search matched any of the words instead of all."""
    names_only: bool = False
    notices: Mapping[str, str] = field(default_factory=dict)
    """The messages of the search's notices, by code."""


@dataclass(frozen=True, slots=True)
class TextIndexInfo:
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
    objects: BucketClient, typed: SearchBoxQuery, *, prefix: str, token: str, limit: int, any_word: bool = False
) -> ConsoleSearchPage | None:
    """Return one page of hits, or None while the text index is unavailable. Raises `GatewayError`."""
    any_word = any_word or len(typed.text.split()) > MAX_TERMS
    body = {**typed.document(), "any_word": any_word, "names_while_building": True, "limit": limit, "token": token}
    query = [("search", ""), *([("prefix", prefix)] if prefix else [])]
    try:
        page = json.loads(objects.request("POST", query=query, body=json.dumps(body).encode()).body)
    except GatewayError as refusal:
        if typed.text and refusal.status == _NOT_READY:
            return None
        raise
    terms = parse_tree(typed.text, any_word=any_word).terms if typed.text else ()
    return ConsoleSearchPage(
        [_hit(each, terms, page.get("word_forms", ())) for each in page["hits"]],
        page["next_token"] or "",
        page["incomplete"],
        any_word,
        page.get("names_only", False),
        {notice["code"]: notice["message"] for notice in page.get("notices", ())},
    )


def get_index(objects: BucketClient) -> TextIndexInfo | None:
    """Return the state of the bucket's text index, or None if it has none. Raises `GatewayError`."""
    try:
        found = json.loads(objects.request("GET", query=_INDEX).body)
    except GatewayError as refusal:
        if refusal.code == _NO_INDEX_CODE:
            return None
        raise
    is_ready = found["state"] == "ready"
    return TextIndexInfo(
        is_ready,
        not is_ready or found["rebuilding"],
        found["prefix"],
        found["suffix"],
        dict(found["failed"]),
        found.get("fields_only", False),
        "next_after" in found or "incomplete" in found,
    )


def create_index(objects: BucketClient, language: str) -> None:
    """Create a text index for the whole bucket, or rebuild the existing one."""
    objects.request("PUT", query=_INDEX, body=json.dumps({"language": language}).encode())


def _hit(found: Mapping[str, Any], terms: Sequence[QueryTerm], word_forms: Sequence[str]) -> ConsoleHit:
    return ConsoleHit(
        found["key"],
        found["size"],
        datetime.fromisoformat(found["modified"]),
        highlight_terms(found.get("snippet", ""), terms, word_forms),
        {**found.get("metadata", {}), **found.get("tags", {})},
        found.get("partial", ""),
    )
