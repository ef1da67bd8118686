"""Lists the audit trail, newest first."""

from __future__ import annotations

from argparse import ArgumentParser
from datetime import date
from typing import Any

from control.management.arguments import add_limit
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "List the audit trail, newest first. The formats json and jsonl include the values before and after."

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--actor", help="only changes by this actor, e.g. user:alice")
        parser.add_argument("--action", help="only this kind of change, e.g. bucket.delete")
        parser.add_argument("--tenant-name", help="only changes that concern this tenant, which may have been deleted")
        parser.add_argument("--client-address", help="only requests from this IP address")
        parser.add_argument("--search", default="", help="only entries with all of these words, also in their values")
        parser.add_argument("--since", type=date.fromisoformat, metavar="DATE", help="first day, as 2026-01-31 in UTC")
        parser.add_argument("--until", type=date.fromisoformat, metavar="DATE", help="last day")
        parser.add_argument("--before", type=int, help="only entries with a smaller id: the last of the page before")
        add_limit(parser, default=100)

    def run(self, **options: Any) -> None:
        from control.management.rows import AUDIT_COLUMNS, audit_row
        from control.models import AuditEntry
        from control.services.audit_search import AuditSearch, matching, within_days

        found = matching(AuditSearch(AuditEntry).order_by("-pk"), options["search"])
        found = within_days(found, options["since"], options["until"])
        for field, option in (("actor", "actor"), ("action", "action"), ("tenant", "tenant_name")):
            if options[option] is not None:
                found = found.filter(**{field: options[option]})
        if (actor := options["actor"]) and ":" not in actor and not found.exists():
            self.stderr.write(f"No entry matches. Actors have a prefix, as in user:{actor} or app:TENANT/{actor}.")
        if options["client_address"] is not None:
            found = found.filter(client_address=options["client_address"])
        if options["before"] is not None:
            found = found.filter(pk__lt=options["before"])
        self.list_page(options["limit"], found, audit_row, columns=AUDIT_COLUMNS, following=("--before", "id"))
