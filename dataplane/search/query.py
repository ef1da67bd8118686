"""Parses and validates search queries, in the JSON format that all APIs share."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from dataplane.errors import InvalidArgument
from dataplane.search.model.filters import MATCH_ALL, SearchFilter, fields_of, parse_filter
from dataplane.search.model.object_fields import reveals_tags
from dataplane.search.model.query_tree import parse_tree
from dataplane.search.model.text_query import TextQuery, parse_text

MAX_HITS: Final = 1_000
"""The maximum number of hits per page."""
DEFAULT_HITS: Final = 100
MAX_FACETS: Final = 8
MAX_CHANGE_DIGITS: Final = 20
MAX_QUERY_BYTES: Final = 128 * 1024
_MAX_KEY: Final = 1_024
_MEMBERS: Final[Mapping[str, Any]] = {
    "text": "", "any_word": False, "semantic": False, "filter": None, "suffix": "", "order_by": "",
    "descending": False, "facets": [], "near": None, "fresh": False, "after": None, "limit": DEFAULT_HITS, "token": "",
    "names_only": False, "names_while_building": False,
}  # fmt: skip
_FLAGS_FOR_ALL_PAGES: Final = ("any_word", "names_only")
_SAME_FOR_ALL_PAGES: Final = ("suffix", "filter", "text", "order_by", "descending")


@dataclass(frozen=True, slots=True)
class NearClause:
    """A request for the objects whose vectors in an index are near to the given vector."""

    vector_bucket: str
    index: str
    vector: Any
    """The vector as it was sent. It is validated later, against the index."""


@dataclass(frozen=True, slots=True)
class SearchQuery:
    prefix: str = ""
    suffix: str = ""
    filter: SearchFilter = MATCH_ALL
    text: TextQuery | None = None
    """The text query. If it is None, objects are matched by their metadata and returned in key order."""
    semantic: str = ""
    """The text for a semantic search, or "" if none is requested."""
    order_by: str = ""
    """The field of the bucket's index to sort by, instead of the key."""
    descending: bool = False
    facets: tuple[str, ...] = ()
    """Fields whose values are counted."""
    near: NearClause | None = None
    fresh: bool = False
    """Whether to wait until the text index includes all earlier writes."""
    after: int | None = None
    """A change number. The search waits until the text index includes all writes before it."""
    limit: int = DEFAULT_HITS
    token: str = ""
    asked: tuple[Any, ...] = ()
    """The raw query members that must be the same for all pages. Page tokens are bound to them."""
    names_only: bool = False
    """Search the text in names only, even if the bucket has a text index."""
    names_while_building: bool = False
    """Search names instead of failing while the text index is built for the first time."""

    @property
    def uses_tags(self) -> bool:
        return reveals_tags([*fields_of(self.filter), *filter(None, (self.order_by,)), *self.facets])


def parse_query(document: object, *, prefix: str = "") -> SearchQuery:
    """Build a query from decoded JSON. Raises `InvalidArgument` if it is invalid.

    `prefix` is passed separately from the document, because permissions depend on it.
    """
    if not isinstance(document, dict):
        raise InvalidArgument("body", str(document)[:64], 'it must be a JSON object, as {"filter": {"team": "blue"}}')
    for name in document:
        if name not in _MEMBERS:
            raise InvalidArgument("body", str(name)[:64], f"a search has {', '.join(_MEMBERS)}")
    members = {**_MEMBERS, **document, "prefix": prefix}
    for name in ("prefix", "suffix", "token", "text", "order_by"):
        _require_text(name, members[name])
    for name in ("any_word", "semantic", "fresh", "descending", "names_only", "names_while_building"):
        if not isinstance(members[name], bool):
            raise InvalidArgument(name, str(members[name])[:64], "it must be true or false")
    if members["text"] and members["order_by"]:
        raise InvalidArgument(
            "order_by", members["order_by"][:64], "hits of a text come in the order of how well they fit"
        )
    limit = members["limit"]
    if not isinstance(limit, int) or isinstance(limit, bool) or not 1 <= limit <= MAX_HITS:
        raise InvalidArgument("limit", str(limit)[:64], f"it must be a number from 1 to {MAX_HITS}")
    return SearchQuery(
        prefix,
        members["suffix"],
        MATCH_ALL if members["filter"] is None else parse_filter(members["filter"]),
        parse_text(members["text"], any_word=members["any_word"]) if members["text"] else None,
        _semantic_text(members),
        members["order_by"],
        members["descending"],
        _facets(members["facets"]),
        _near(members),
        members["fresh"],
        _change(members["after"]),
        limit,
        members["token"],
        (prefix, *(members[name] for name in _SAME_FOR_ALL_PAGES), *filter(members.get, _FLAGS_FOR_ALL_PAGES)),
        members["names_only"],
        members["names_while_building"],
    )


def _semantic_text(members: Mapping[str, Any]) -> str:
    if not members["semantic"]:
        return ""
    if not members["text"] or members["near"] is not None:
        raise InvalidArgument(
            "semantic", "true", "it is about the meaning of `text`, and `near` about that of a vector"
        )
    if members["names_only"]:
        raise InvalidArgument("names_only", "true", "`semantic` searches contents; leave out one of the two")
    _require_one_page(members, "semantic")
    return parse_tree(members["text"], any_word=members["any_word"]).plain_text


def _require_one_page(members: Mapping[str, Any], kind: str) -> None:
    for name in ("order_by", "facets", "token"):
        if members[name]:
            raise InvalidArgument(
                name, str(members[name])[:64], f"a search with `{kind}` has one page, the best hits first"
            )


def _near(members: Mapping[str, Any]) -> NearClause | None:
    given = members["near"]
    if given is None:
        return None
    _require_one_page(members, "near")
    if not isinstance(given, dict) or given.keys() != {"index", "vector"}:
        reason = 'it must be like {"index": "VECTOR-BUCKET/INDEX", "vector": [0.1, 0.2]}'
        raise InvalidArgument("near", str(given)[:64], reason)
    _require_text("near.index", given["index"])
    bucket, _, index = given["index"].partition("/")
    return NearClause(bucket, index, given["vector"])


def _change(given: object) -> int | None:
    if given is None:
        return None
    if isinstance(given, str) and given.isascii() and given.isdigit() and len(given) < MAX_CHANGE_DIGITS:
        return int(given)
    raise InvalidArgument("after", str(given)[:64], "it must be the x-anvil-change that a write has answered with")


def _facets(given: object) -> tuple[str, ...]:
    if not isinstance(given, list) or len(given) > MAX_FACETS:
        raise InvalidArgument("facets", str(given)[:64], f'it must be a list of up to {MAX_FACETS} fields, as ["team"]')
    for name in given:
        _require_text("facets", name)
    return tuple(dict.fromkeys(given))


def _require_text(name: str, value: object) -> None:
    if not isinstance(value, str) or "\0" in value or (name != "token" and len(value) > _MAX_KEY):
        raise InvalidArgument(name, str(value)[:64], f"it must be a text of at most {_MAX_KEY} characters")
