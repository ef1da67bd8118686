"""Lists the objects on which a subject has a permission."""

from __future__ import annotations

from argparse import ArgumentParser
from itertools import islice
from typing import Any

from control.management.arguments import add_limit
from control.management.output import MAX_LIST_LIMIT, ControlCommand
from control.management.relation_arguments import add_context, add_tenant, parse_check, result_row, tenant_of


class Command(ControlCommand):
    help = "List the objects on which a subject has a permission."

    def arguments(self, parser: ArgumentParser) -> None:
        add_tenant(parser)
        parser.add_argument("permission", metavar="TYPE#PERMISSION", help="e.g. document#view")
        parser.add_argument("--subject", required=True, metavar="TYPE:ID", help="e.g. user:ann")
        add_context(parser)
        add_limit(parser)

    def run(self, **options: Any) -> None:
        from control.relations import checks

        kind, _, permission = options["permission"].partition("#")
        question = parse_check(f"{kind}:-#{permission}@{options['subject']}", options["context"])
        limit = options["limit"]
        found = list(islice(checks.lookup_resources(tenant_of(options).pk, kind, question), limit + 1))
        rows = [{"object": f"{kind}:{identity}", **result_row(answer)} for identity, answer in found[:limit]]
        self.list(rows, columns=("object", "allowed"))
        if len(found) > limit:
            self.stderr.write(
                f"These are the first {limit}, and there are others: --limit shows more, up to {MAX_LIST_LIMIT}."
            )
