"""Prints the objects of a bucket that contain given words or match conditions on their metadata."""

from __future__ import annotations

import json
import math
import re
import shlex
from argparse import ArgumentParser, ArgumentTypeError
from collections.abc import Callable, Mapping
from typing import Any, Final

from django.core.management.base import CommandError

from anvil_cli.arguments import add_endpoint_url
from anvil_site.s3_requests import bucket_and_prefix, require_endpoint, send_json_request
from control.management.command import AnvilCommand
from control.management.output import printable

type Page = Mapping[str, Any]

_PAGE_SIZE: Final = 1_000
_MORE: Final = "These are the first {count} hits, and there {are} more. Raise --limit, or use --all."
_INCOMPLETE: Final = (
    "The result is incomplete, because the search reached a limit. "
    "Add words or --where conditions, or search below a prefix."
)
_NOT_ALL_COUNTED: Final = "Not all hits were counted. Add words or --where conditions, or count below a prefix."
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
            help='words in names and, with a text index, in contents; also this OR that, "a phrase", -without, begin*',
        )
        parser.add_argument("--names-only", action="store_true", help="search names, even if there is a text index")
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
        parser.add_argument("--all", action="store_true", help="print all hits, whatever --limit says")
        parser.add_argument("--json", action="store_true", help="a line of JSON for each object")
        add_endpoint_url(parser)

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
        caller = require_endpoint(given["endpoint_url"])
        if given["text"]:
            query["names_only" if given["names_only"] else "names_while_building"] = True

        def fetch(**members: Any) -> Page:
            page: Page = send_json_request(
                caller, "POST", bucket, {"prefix": prefix, "search": ""}, {**query, **members}
            )
            return page

        if given["count"]:
            page = fetch(facets=given["count"], limit=1)
            self.stdout.write(json.dumps(page["facets"], indent=2, ensure_ascii=False))
            self._report(page, failure="" if page["facets"]["complete"] else _NOT_ALL_COUNTED)
        else:
            limit = math.inf if given["all"] else given["limit"]
            self._print_hits(fetch, limit, _as_json if given["json"] else _as_text, _no_hits_hint(given))

    def _print_hits(
        self, fetch: Callable[..., Page], limit: float, show: Callable[[Mapping[str, Any]], str], hint: str
    ) -> None:
        """Print up to `limit` hits, page by page, or `hint` if there are none.

        A page can be empty although more follow. One extra hit is requested to detect whether there are more.
        """
        printed, token = 0, ""
        while True:
            page = fetch(limit=int(min(max(limit - printed, 0) + 1, _PAGE_SIZE)), token=token)
            for hit in page["hits"]:
                if printed >= limit:
                    return self._report(page, _MORE.format(count=printed, are="are"))
                self.stdout.write(show(hit))
                printed += 1
            token = page["next_token"]
            if token is None:
                remark = f"{_no_hits(page)} {hint}" if hint and not printed else ""
                return self._report(page, failure=_INCOMPLETE) if page.get("incomplete") else self._report(page, remark)
            if printed >= limit and page.get("incomplete"):
                return self._report(page, _MORE.format(count=printed, are="may be"))

    def _report(self, page: Page, remark: str = "", *, failure: str = "") -> None:
        """Write what the search left out to standard error. Raises `CommandError` if a limit has cut the result."""
        notices = {notice["code"]: notice["message"] for notice in page.get("notices", ())}
        failures = [notices.pop("building", ""), notices.pop("names-cut", ""), failure]
        for line in filter(None, (*notices.values(), remark)):
            self.stderr.write(line, style_func=str)
        if any(failures):
            raise CommandError(" ".join(filter(None, failures)))


def _no_hits(page: Page) -> str:
    is_partial = any(notice["code"] == "missing-text" for notice in page.get("notices", ()))
    return "The text that could be read has no match." if is_partial else "Nothing was found."


def _no_hits_hint(given: Mapping[str, Any]) -> str:
    if not given["text"] or given["json"]:
        return ""
    endpoint = ["--endpoint-url", given["endpoint_url"]] if given["endpoint_url"] else []
    command = shlex.join(["anvil", "find", given["target"], f"--name={given['text']}", *endpoint])
    return f"To look for a part of a file name, run: {printable(command)}"


def _near(index: str | None, vector: object) -> dict[str, Any] | None:
    """Return the query's `near` member. Raises `CommandError` if only one of `--near` and `--vector` is given."""
    if (index is None) != (vector is None):
        raise CommandError("--near and --vector belong together: say which index, and near to what")
    return None if index is None else {"index": index, "vector": vector}


def _condition(text: str) -> dict[str, Any]:
    found = _CONDITION.fullmatch(text)
    if found is None:
        raise ArgumentTypeError(f"{text!r} is no condition, as team=blue or size>=1024")
    value: str | float = found["value"]
    is_range = found["operator"] in ("<", "<=", ">", ">=")
    if is_range and found["name"] != "modified" and _NUMBER.fullmatch(found["value"]):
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
    partial = f"\n    (indexed in part: {printable(hit['partial'])})" if "partial" in hit else ""
    return f"{hit['modified']}  {hit['size']:>12}  {printable(hit['key'])}{snippet}{partial}"
