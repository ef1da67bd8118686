"""Makes tenants and their settings match a YAML file."""

from __future__ import annotations

import os
from argparse import ArgumentParser
from pathlib import Path
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = (
        "Create and update the tenants, buckets, apps, keys, policies, grants and webhooks of a YAML file, and print "
        "the changes. What the file does not mention stays as it is. If the file has a mistake, nothing changes and "
        "the exit status is 1."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("file", type=Path, metavar="FILE", help="the file, or - for standard input")
        parser.add_argument("--dry-run", action="store_true", help="check the file and print the plan; change nothing")

    def run(self, **given: Any) -> None:
        from anvil_site.apply.tenants import apply_file
        from anvil_site.configuration.option_sources import load_options

        run = apply_file(given["file"], load_options(os.environ), self.origin(given), dry_run=given["dry_run"])
        changes = run.changes
        if changes or given["format"] != "table":
            self.list([change._asdict() for change in changes], columns=("action", "path", "detail"))
        for warning in run.warnings:
            self.stderr.write(warning)
        count = f"{len(changes)} {'change' if len(changes) == 1 else 'changes'}"
        summary = f"This is a dry run, with {count} planned." if given["dry_run"] else f"Made {count}."
        self.stderr.write(summary if changes else "There is nothing to change.", style_func=str)
