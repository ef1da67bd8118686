"""Makes tenants and their settings match a YAML file."""

from __future__ import annotations

import os
from argparse import ArgumentParser, BooleanOptionalAction
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from django.core.management.base import CommandError

from control.management.output import ControlCommand, printable

_FINDINGS = {
    "prunable": "The file no longer gives this access, which still works. To end it, add --prune:",
    "unlisted": "The file does not give this access, and pruning does not end it:",
    "elsewhere": "Other files give this access. To end it, take it out of them and apply them:",
    "revoked": "These secrets are in use, although they may have been revoked:",
    "disabled": "These are disabled, although the file does not say so:",
}


class Command(ControlCommand):
    help = (
        "Create and update the tenants, buckets, apps, keys, policies, grants and webhooks of a YAML file, end the "
        "access that has left it, and print the changes and all access that it does not give. No data is deleted. "
        "If the file has a mistake or a revoked secret, nothing changes and the exit status is 1."
    )
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("file", type=Path, metavar="FILE", help="the file, or - for standard input")
        parser.add_argument("--dry-run", action="store_true", help="check the file and print the plan; change nothing")
        parser.add_argument(
            "--prune",
            action=BooleanOptionalAction,
            help="end the access that has left the file even if its earlier runs may have been of another file, or "
            "keep that access for now",
        )
        parser.add_argument("--region", help="the region of the file's buckets; default: the node's")
        parser.add_argument("--name", default="", help="recognize the file's runs by this name instead of its path")
        parser.add_argument(
            "--check", action="store_true", help="like --dry-run, but exit with 1 if anything differs from the file"
        )

    def other_region(self, options: Mapping[str, Any]) -> str | None:
        from control.management.forwarding import other_region

        return other_region(options["region"])

    def portable(self, options: Mapping[str, Any]) -> dict[str, Any]:
        from anvil_site.apply.inputs import pack, read_input

        return {**options, "file": None, "input": pack(read_input(options["file"]))}

    def run(self, **given: Any) -> None:
        from anvil_site.apply.files import apply_file
        from anvil_site.apply.inputs import read_input, unpack
        from anvil_site.configuration.option_sources import load_options

        is_plan = given["dry_run"] or given["check"]
        options = load_options(os.environ)
        source = unpack(given["input"]) if "input" in given else read_input(given["file"])
        run = apply_file(source, options, self.origin(given), dry_run=is_plan, prune=given["prune"], name=given["name"])
        changes = run.changes
        rows = changes + run.findings if is_plan else changes  # Scripts take a row of a real run for a change.
        if rows or given["format"] != "table":
            self.list([row._asdict() for row in rows], columns=("action", "path", "detail", "before"))
        for warning in run.warnings:
            self.stderr.write(warning)
        for action, heading in () if is_plan else _FINDINGS.items():
            if lines := [printable(f"  {each.path}: {each.detail}") for each in run.findings if each.action == action]:
                self.stderr.write("\n".join([heading, *lines]))
        remaining = sum(each.action != "elsewhere" for each in run.findings)
        if given["check"] and (changes or remaining):
            raise CommandError(f"Found {_count(len(changes) + remaining, 'difference')} from the file.")
        count = _count(len(changes), "change")
        summary = f"This is a dry run, with {count} planned." if is_plan else f"Made {count}."
        self.stderr.write(summary if changes else "There is nothing to change.", style_func=str)
        if remaining:
            self.stderr.write(f"Access still differs from the file in {_count(remaining, 'place')}.")


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"
