"""Retries one background task, or all dead tasks of a kind."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Retry a task now, with all attempts. With --kind: all dead tasks of that kind."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        target = parser.add_mutually_exclusive_group(required=True)
        target.add_argument("--id", type=int, help="a task that is dead or waiting for its next attempt")
        target.add_argument("--kind", help="all dead tasks of this kind, e.g. RepairBlob")
        parser.add_argument("--waiting", action="store_true", help="with --kind: those too that wait after a failure")

    def run(self, **options: Any) -> None:
        from control.management.task_rows import task_row
        from control.services.repair import tasks

        origin = self.origin(options)
        if options["kind"] is None:
            self.show(task_row(tasks.requeue(options["id"], origin=origin)))
        else:
            count = tasks.requeue_dead(options["kind"], origin=origin, include_waiting=options["waiting"])
            self.show({"kind": options["kind"], "requeued": count})
