"""Deletes the text index of a bucket."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from anvil_cli.arguments import add_endpoint_url
from anvil_site.s3_requests import bucket_and_prefix, require_endpoint, send_json_request
from control.management.command import AnvilCommand


class Command(AnvilCommand):
    help = "Delete the text index of a bucket. Objects stay as they are."

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("target", metavar="s3://BUCKET")
        add_endpoint_url(parser)

    def handle(self, *_: Any, **given: Any) -> None:
        bucket, _prefix = bucket_and_prefix(given["target"])
        send_json_request(require_endpoint(given["endpoint_url"]), "DELETE", bucket, {"searchIndex": ""})
