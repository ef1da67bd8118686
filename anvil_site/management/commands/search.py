"""Prints the objects of a bucket that have some words, or fit conditions on their metadata."""

from __future__ import annotations

import json
import re
from argparse import ArgumentParser, ArgumentTypeError
from collections.abc import Iterator, Mapping
from typing import Any, Final

from django.core.management.base import CommandError

from anvil_site.management.s3_requests import Caller, ask, bucket_and_prefix, caller_of_environment
from control.management.command import AnvilCommand
from control.management.output import printable

_PAGE: Final = 1_000
_OPERATORS: Final[Mapping[str, str]] = {
    "=": "$eq", "!=": "$ne", ">=": "$gte", "<=": "$lte", ">": "$gt", "<": "$lt", "^=": "$startsWith",
}  # fmt: skip
_CONDITION: Final = re.compile(r"(?P<name>.+?)(?P<operator>!=|>=|<=|\^=|=|>|<)(?P<value>.*)", re.DOTALL)
_NUMBER: Final = re.compile(r"-?[0-9]{1,15}(\.[0-9]{1,15})?")


class Command(AnvilCommand):
    help = (
        "Print the objects of a bucket that fit all conditions, and that you may read. Uses an app's credential: "
        "AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION, as in credentials.env."
    )

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("target", metavar="s3://BUCKET/PREFIX", help="where to search; the prefix can be left out")
        parser.add_argument(
            "text",
            metavar="WORDS",
            nargs="?",
            default="",
            help='only documents with these words, best first; also "a phrase", -without, begin*. Needs a text index',
        )
        parser.add_argument(
            "--any-word", action="store_true", help="one of the words is enough, as for a question in a whole sentence"
        )
        parser.add_argument(
            "--semantic",
            action="store_true",
            help="also documents that mean the same in other words, if the store has a model",
        )
        parser.add_argument(
            "--where",
            action="append",
            type=_condition,
            default=[],
            metavar="FIELD=VALUE",
            help="key, size, modified, etag, content_type, storage_class, a tag or metadata; also != < <= > >= and "
            "^= (begins with); repeatable",
        )
        parser.add_argument("--filter", type=_document, metavar="JSON", help="a filter with $and, $or, $in, $exists")
        parser.add_argument("--suffix", default="", help="only keys that end so")
        parser.add_argument(
            "--order-by", default="", metavar="FIELD", help="by a field of the bucket's index; else by key"
        )
        parser.add_argument("--descending", action="store_true", help="the greatest value first")
        parser.add_argument(
            "--count", action="append", default=[], metavar="FIELD", help="print how often each value occurs instead"
        )
        parser.add_argument(
            "--near",
            metavar="VECTOR-BUCKET/INDEX",
            help="also the 100 objects whose vectors in this index of S3 Vectors are nearest to --vector",
        )
        parser.add_argument("--vector", type=_document, metavar="JSON", help="as [0.12, -0.5, 0.31]")
        parser.add_argument(
            "--after", metavar="CHANGE", help="wait until the index has this write: the x-anvil-change of its reply"
        )
        parser.add_argument("--limit", type=int, default=100, help="print so many at the most (default: 100)")
        parser.add_argument("--json", action="store_true", help="a line of JSON for each object")

    def handle(self, *_: Any, **given: Any) -> None:
        bucket, prefix = bucket_and_prefix(given["target"])
        conditions = [*given["where"], *([given["filter"]] if given["filter"] is not None else [])]
        query = {
            "text": given["text"],
            "any_word": given["any_word"],
            "semantic": given["semantic"],
            "suffix": given["suffix"],
            "filter": {"$and": conditions} if conditions else None,
            "order_by": given["order_by"],
            "descending": given["descending"],
            "near": _near(given["near"], given["vector"]),
            "after": given["after"],
        }
        caller = caller_of_environment()
        if given["count"]:
            asked = {**query, "facets": given["count"], "limit": 1}
            page = ask(caller, "POST", bucket, {"prefix": prefix, "search": ""}, asked)
            return self.stdout.write(json.dumps(page["facets"], indent=2, ensure_ascii=False))
        show = _as_json if given["json"] else _as_text
        for hit in _hits(caller, bucket, prefix, query, given["limit"]):
            self.stdout.write(show(hit))
        return None


def _hits(caller: Caller, bucket: str, prefix: str, query: Mapping[str, Any], limit: int) -> Iterator[dict[str, Any]]:
    """Page by page: a page may have no hits, and more may follow. Raises `CommandError`."""
    token: str | None = ""
    while token is not None and limit > 0:
        asked = {**query, "limit": min(limit, _PAGE), "token": token}
        page = ask(caller, "POST", bucket, {"prefix": prefix, "search": ""}, asked)
        yield from page["hits"]
        limit -= len(page["hits"])
        token = page["next_token"]


def _near(index: str | None, vector: object) -> dict[str, Any] | None:
    """Raises `CommandError`."""
    if (index is None) != (vector is None):
        raise CommandError("--near and --vector belong together: say which index, and near to what")
    return None if index is None else {"index": index, "vector": vector}


def _condition(text: str) -> dict[str, Any]:
    found = _CONDITION.fullmatch(text)
    if found is None:
        raise ArgumentTypeError(f"{text!r} is no condition, as team=blue or size>=1024")
    value: str | float = found["value"]
    if found["operator"] in ("<", "<=", ">", ">=") and _NUMBER.fullmatch(found["value"]):
        value = float(found["value"])
    return {found["name"]: {_OPERATORS[found["operator"]]: value}}


def _document(text: str) -> Any:
    try:
        return json.loads(text)
    except ValueError as error:
        raise ArgumentTypeError(f"{text!r} is not JSON: {error}") from None


def _as_json(hit: Mapping[str, Any]) -> str:
    return json.dumps(hit, separators=(",", ":"), ensure_ascii=False)


def _as_text(hit: Mapping[str, Any]) -> str:
    snippet = f"\n    {printable(hit['snippet'])}" if "snippet" in hit else ""
    return f"{hit['modified']}  {hit['size']:>12}  {printable(hit['key'])}{snippet}"
