"""Shows a live trace of the requests on all nodes in the region."""

from __future__ import annotations

import json
import time
from argparse import ArgumentParser
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from control.management.output import ControlCommand, printable

POLL_SECONDS = 0.5


class Command(ControlCommand):
    help = "Show requests of all nodes live, until Ctrl+C. Nothing is recorded while nobody watches."
    answers_without_region = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--method", help="only GET, PUT, ..., or only an operation such as GetObject")
        parser.add_argument("--bucket", help="only of this bucket, in its region")
        parser.add_argument("--status", help="only this status, as 404, or 4 for all from 400 to 499")
        parser.add_argument("--slower", metavar="MS", help="only requests that took so many milliseconds or more")
        parser.add_argument("--errors", action="store_true", help="only requests that failed")
        parser.add_argument("--client", metavar="ADDRESS", help="only requests from this IP address or network")
        parser.add_argument("--app", metavar="[TENANT/]NAME", help="only requests of this app, or with one of its keys")
        parser.add_argument("--access-key", help="only requests that tried this access key, even if it is unknown")
        parser.add_argument("--seconds", type=float, default=0, help="end after so long; default: never")

    def handle(self, *arguments: Any, **options: Any) -> None:
        with suppress(KeyboardInterrupt):
            super().handle(*arguments, **options)

    def run(self, **options: Any) -> None:
        from control.statistics.tracing import parse_filter, poll_trace, start_trace, stop_trace

        watcher, after = start_trace(parse_filter(options)), 0
        deadline = time.monotonic() + options["seconds"] if options["seconds"] else float("inf")
        self.stderr.write("Watching requests; Ctrl+C ends it.")
        try:
            while time.monotonic() < deadline:
                time.sleep(POLL_SECONDS)
                self.stdout.write("", ending="")  # This ends the trace once a caller in another region has left.
                after, lines, dropped = poll_trace(watcher, after)
                for line in lines:
                    self._print_line(line)
                if dropped:
                    self.stderr.write(f"{dropped} more were too many to show: narrow what you watch.")
        finally:
            stop_trace(watcher)

    def _print_line(self, line: Mapping[str, Any]) -> None:
        if self._format != "table":
            self.stdout.write(json.dumps(line, ensure_ascii=False))
        else:
            app = f"{line['tenant']}/{line['app']}" if line["app"] else line.get("key_owner")
            sender = {"client": line["client"], "app": app, "key": line.get("access_key"), "id": line["request_id"]}
            details = [line["path"], line["error"], *(f"{name}={value}" for name, value in sender.items() if value)]
            self.stdout.write(
                f"{line['time'][11:23]}  {line['status']:3}  {line['duration_ms']:>9.1f} ms  {line['operation']:<22}  "
                + printable("  ".join(filter(None, details)))
            )
        self.stdout.flush()
