"""Checks whether a subject has a permission on an object."""

from __future__ import annotations

import sys
from argparse import ArgumentParser
from typing import Any

from control.management.output import EXIT_FAILURE, ControlCommand
from control.management.relation_arguments import add_context, add_tenant, parse_check, result_row, tenant_of


class Command(ControlCommand):
    help = "Check a permission. Exit code 0: allowed; 1: not allowed, or only with more context."

    def arguments(self, parser: ArgumentParser) -> None:
        add_tenant(parser)
        parser.add_argument("question", metavar="TYPE:ID#PERMISSION@TYPE:ID", help="e.g. document:plan#view@user:ann")
        add_context(parser)

    def run(self, **options: Any) -> None:
        from control.relations import checks

        answer = checks.check(tenant_of(options).pk, parse_check(options["question"], options["context"]))
        self.show(result_row(answer))
        if not answer.holds:
            sys.exit(EXIT_FAILURE)
