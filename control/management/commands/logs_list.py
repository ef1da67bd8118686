"""Lists the log lines of the region's nodes, newest first."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from control.management.arguments import add_limit
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "List recent log lines of all nodes, newest first. `anvil trace` shows requests."

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--node", default="", help="only of this node: id or host name")
        parser.add_argument("--process", default="", help="only of processes whose names begin so, as steward")
        parser.add_argument(
            "--level", choices=("debug", "info", "warning", "error", "critical"), default="", help="and above"
        )
        parser.add_argument("--text", default="", help="only with this text in the message or a field")
        parser.add_argument("--before", type=int, default=0, help="only lines with a smaller id")
        add_limit(parser, default=100)

    def run(self, **options: Any) -> None:
        from control.statistics.log_lines import LOG_COLUMNS, log_lines, log_row

        filters = {name: options[name] for name in ("node", "process", "level", "text", "before")}
        found = log_lines(**filters)
        self.list_page(options["limit"], found, log_row, columns=LOG_COLUMNS, following=("--before", "id"))
