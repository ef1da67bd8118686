"""Prints the usage of all regions for a range of days."""

from __future__ import annotations

from argparse import ArgumentParser
from datetime import UTC, datetime
from typing import Any

from django.core.management.base import CommandError

from control.management.output import EXIT_FAILURE, ControlCommand


class Command(ControlCommand):
    help = (
        "Print the byte-hours, requests and transferred bytes of all regions, also of deleted tenants and buckets. "
        "Exits with 1 if a region has yet to report, or a day to begin."
    )
    formats = (*ControlCommand.formats, "csv")

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--from", metavar="DATE", help="first day, as 2026-01-01 in UTC; default: the 1st")
        parser.add_argument("--to", metavar="DATE", help="last day; default: today")
        parser.add_argument("--by", help="some of tenant, bucket, region and day, with commas; default: tenant")
        parser.add_argument("--tenant-name", help="only this tenant")
        parser.add_argument("--bucket", help="only this bucket")
        parser.add_argument("--region", help="only this region")

    def run(self, **options: Any) -> None:
        from control.usage import spreadsheet
        from control.usage.report import parse_query, report

        now = datetime.now(UTC)
        query = parse_query(
            now,
            first_day=options["from"],
            last_day=options["to"],
            by=options["by"],
            tenant=options["tenant_name"],
            bucket=options["bucket"],
            region=options["region"],
        )
        found = report(query, now)
        if options["format"] == "csv":
            self.stdout.write(spreadsheet.as_csv(found), ending="")
        else:
            columns, lines = spreadsheet.as_table(found)
            self.list(lines if options["format"] == "table" else found.lines, columns=columns)
        for note in found.warnings:
            self.stderr.write(f"anvil: warning: {note}")
        if found.missing:
            raise CommandError(" ".join(["The report is incomplete.", *found.missing]), returncode=EXIT_FAILURE)
