"""Shows the text index of a bucket."""

from __future__ import annotations

import json
from argparse import ArgumentParser
from typing import Any

from anvil_cli.arguments import add_endpoint_url
from anvil_site.s3_requests import bucket_and_prefix, require_endpoint, send_json_request
from control.management.command import AnvilCommand
from dataplane.search.model.texts import MissingTextReason


class Command(AnvilCommand):
    help = "Show what the text index of a bucket holds, whether it is ready, and which documents could not be read."

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("target", metavar="s3://BUCKET")
        parser.add_argument(
            "--reason",
            choices=[reason.value for reason in MissingTextReason],
            help="list the files with this reason (default: all reasons but binary, picture and empty)",
        )
        parser.add_argument("--all", action="store_true", help="list all of these files, not only the first 100")
        add_endpoint_url(parser)

    def handle(self, *_: Any, **given: Any) -> None:
        bucket, _prefix = bucket_and_prefix(given["target"])
        caller, query = require_endpoint(given["endpoint_url"]), {"searchIndex": "", "reason": given["reason"] or ""}
        found = page = send_json_request(caller, "GET", bucket, {**query, "counts": ""})
        while (after := page.pop("next_after", None)) and given["all"]:
            page.pop("incomplete", None)
            page = send_json_request(caller, "GET", bucket, {**query, "after": after})
            found["failed"] |= page["failed"]
        self.stdout.write(json.dumps(found, indent=2, ensure_ascii=False))
        if after:
            self.stderr.write(f"These are the first {len(found['failed'])} files. Use --all for the rest.", str)
        elif page.get("incomplete"):
            self.stderr.write("The list ended among files that you may not read. Use an app that may read them.", str)
