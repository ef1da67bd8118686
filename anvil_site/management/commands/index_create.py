"""Creates or rebuilds the text index of a bucket."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from anvil_cli.arguments import add_endpoint_url
from anvil_site.s3_requests import bucket_and_prefix, require_endpoint, send_json_request
from control.management.command import AnvilCommand
from dataplane.search.model.languages import DEFAULT_LANGUAGE, LANGUAGES


class Command(AnvilCommand):
    help = (
        "Make the text index of a bucket, or build it again; `anvil search` finds words in its documents then. Uses an "
        "app's credential, as `anvil search` does."
    )

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("target", metavar="s3://BUCKET/PREFIX", help="what to index; the prefix can be left out")
        parser.add_argument("--suffix", default="", help="only keys that end so")
        parser.add_argument(
            "--field",
            "--ordered",
            action="append",
            default=[],
            dest="fields",
            metavar="NAME[:TYPE]",
            help="a tag, metadata, size or modified by which results can be ordered; text (default), number, date or "
            "boolean; up to 16",
        )
        parser.add_argument(
            "--language",
            type=str.lower,
            choices=LANGUAGES,
            metavar="LANGUAGE",
            help=f"how words are stemmed, so that `run` finds `running`: {', '.join(LANGUAGES)} "
            f"(default: {DEFAULT_LANGUAGE})",
        )
        parser.add_argument("--fields-only", action="store_true", help="no words: quicker and smaller")
        add_endpoint_url(parser)

    def handle(self, *_: Any, **given: Any) -> None:
        bucket, prefix = bucket_and_prefix(given["target"])
        definition = {"prefix": prefix, "suffix": given["suffix"], "fields": dict(map(_field, given["fields"]))}
        if given["language"]:
            definition["language"] = given["language"]
        if given["fields_only"]:
            definition["fields_only"] = True
        send_json_request(require_endpoint(given["endpoint_url"]), "PUT", bucket, {"searchIndex": ""}, definition)
        self.stdout.write(f"The index is being built; `anvil index show s3://{bucket}` says when it is ready.")


def _field(text: str) -> tuple[str, str]:
    name, _, kind = text.rpartition(":")
    return (name, kind) if name and name != "tag" else (text, "text")
