"""Prints the changes of a bucket as they happen."""

from __future__ import annotations

import json
from argparse import ArgumentParser
from typing import Any
from urllib.parse import unquote_plus

from django.core.management.base import CommandError

from anvil_cli.arguments import add_endpoint_url
from anvil_cli.s3.watch import WatchEvent, WatchRefused, follow_events
from anvil_site.s3_requests import bucket_and_prefix, require_endpoint
from control.management.command import AnvilCommand
from control.management.output import printable


class Command(AnvilCommand):
    help = (
        "Print the changes of a bucket as they happen, without end. Uses an app's credential: AWS_ENDPOINT_URL, "
        "AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION, as in credentials.env."
    )

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("target", metavar="s3://BUCKET/PREFIX", help="what to watch; the prefix can be left out")
        parser.add_argument("--after", metavar="TOKEN", default="", help="go on after this token of an earlier watch")
        parser.add_argument("--initial", action="store_true", help="first print the objects that there are")
        parser.add_argument("--suffix", default="", help="only keys that end so")
        parser.add_argument(
            "--events",
            action="append",
            metavar="NAME",
            help="only such events, as s3:ObjectCreated:*; repeatable",
        )
        parser.add_argument("--json", action="store_true", help="a line of JSON for each event, with its token")
        add_endpoint_url(parser)

    def handle(self, *_: Any, **given: Any) -> None:
        bucket, prefix = bucket_and_prefix(given["target"])
        query = [("events", name) for name in given["events"] or ("s3:*",)]
        query += [("prefix", prefix), ("suffix", given["suffix"])]
        if given["initial"]:
            query.append(("initial", "true"))
        show = _as_json if given["json"] else _as_text
        try:
            for event in follow_events(require_endpoint(given["endpoint_url"]), bucket, query, given["after"]):
                if line := show(event):
                    self.stdout.write(line)
                    self.stdout.flush()
        except WatchRefused as refusal:
            raise CommandError(str(refusal), returncode=1) from refusal


def _as_json(event: WatchEvent) -> str:
    """Format an event as JSON. Bookmarks are included, so that a consumer can resume after a long idle period."""
    return json.dumps(
        {"type": event.kind, "token": event.token, **event.data}, separators=(",", ":"), ensure_ascii=False
    )


def _as_text(event: WatchEvent) -> str:
    if event.kind == "object":
        return f"{event.data['lastModified']}  {'object':<32} {printable(event.data['key'])}"
    if event.kind == "change":
        data = event.data
        key = printable(unquote_plus(data["s3"]["object"]["key"]))
        return f"{data['eventTime']}  {data['eventName'][3:]:<32} {key}"
    return ""
