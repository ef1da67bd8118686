"""Shows one background task."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Show a background task: its payload and its last error."

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--id", type=int, required=True)

    def run(self, **options: Any) -> None:
        from control.management.task_rows import task_row
        from control.services.repair.tasks import get_task

        self.show(task_row(get_task(options["id"])))
