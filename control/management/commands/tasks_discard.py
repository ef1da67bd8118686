"""Discards one background task, or all dead tasks of a kind."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Discard a dead task: its work is never done. With --kind: all dead tasks of that kind."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        target = parser.add_mutually_exclusive_group(required=True)
        target.add_argument("--id", type=int)
        target.add_argument("--kind", help="all dead tasks of this kind")
        parser.add_argument("--force", action="store_true", help="with --id: even a task that is not dead")

    def run(self, **options: Any) -> None:
        from control.services.repair import tasks

        origin = self.origin(options)
        if options["kind"] is None:
            tasks.discard(options["id"], origin=origin, even_alive=options["force"])
            self.show({"id": options["id"], "discarded": True})
        else:
            self.show({"kind": options["kind"], "discarded": tasks.discard_dead(options["kind"], origin=origin)})
