"""Lists background tasks of this node's region, oldest first."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_limit
from control.management.output import ControlCommand

STATES = ("pending", "running", "waiting", "dead")


class Command(ControlCommand):
    help = "List background tasks, oldest first. The formats json and jsonl include their payload."

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--state", choices=STATES, help="only tasks in this state; dead: failed permanently")
        parser.add_argument("--kind", help="only tasks of this kind, e.g. DeleteObject")
        parser.add_argument(
            "--after", type=int, default=0, help="only tasks with a larger id: the last of the page before"
        )
        add_limit(parser, default=100)

    def run(self, **options: Any) -> None:
        from control.management.task_rows import TASK_COLUMNS, task_row
        from control.services.repair.tasks import list_tasks

        found = list_tasks(options["state"], kind=options["kind"]).filter(pk__gt=options["after"])
        self.list_page(options["limit"], found, task_row, columns=TASK_COLUMNS, following=("--after", "id"))
