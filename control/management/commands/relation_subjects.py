"""Lists the subjects that have a permission on an object."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand
from control.management.relation_arguments import add_context, add_tenant, parse_check, result_row, tenant_of


class Command(ControlCommand):
    help = "List the subjects that have a permission on an object."

    def arguments(self, parser: ArgumentParser) -> None:
        add_tenant(parser)
        parser.add_argument("permission", metavar="TYPE:ID#PERMISSION", help="e.g. document:plan#view")
        parser.add_argument("--type", required=True, help="of the subjects, e.g. user, or group#member")
        add_context(parser)

    def run(self, **options: Any) -> None:
        from control.relations import checks

        kind, _, relation = options["type"].partition("#")
        query = f"{options['permission']}@{kind}:-" + (f"#{relation}" if relation else "")
        found = checks.lookup_subjects(tenant_of(options).pk, parse_check(query, options["context"]))
        rows = [{"subject": f"{kind}:{each.id}", **result_row(each.answer), "except": each.excluded} for each in found]
        self.list(rows, columns=("subject", "allowed", "except"))
