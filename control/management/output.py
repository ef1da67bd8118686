"""The base class of the administrative commands, with output formats, exit codes and audit attribution.

Data goes to stdout as a table or as JSON, and errors go to stderr. The exit code is 0 on success, 1 on failure
(rejected, not found or database unavailable) and 2 for an invalid command line.
"""

from __future__ import annotations

import getpass
import json
import os
from abc import ABC, abstractmethod
from argparse import ArgumentParser
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, date, datetime
from typing import Any

from django.core.management.base import CommandError
from django.db import InterfaceError, OperationalError

from control.global_copy.source import CutOff
from control.management.command import AnvilCommand
from control.management.command_table import COMMAND_TABLE, CommandInfo
from control.services.origin import AuditOrigin
from dataplane.errors import BadInput, DomainError

EXIT_FAILURE = 1
EXIT_USAGE = 2
_DELIVERY_SECONDS = 10.0
_CALLER = "forwarded_by"
"""The option with the system user who has started a command in another region."""
IN_NODE = "in_node"
"""The option that is set if the node of this machine executes the command. An error makes it run by itself instead."""
MAX_LIST_LIMIT = 100_000
"""The maximum number of rows that one list command can return."""

Row = Mapping[str, Any]


class ControlCommand(AnvilCommand, ABC):
    """The base class of administrative commands.

    Subclasses declare arguments in `arguments`, implement `run`, and print with `show` or `list`.
    """

    formats: tuple[str, ...] = ("table", "json", "jsonl")
    modifies_state = False
    """Whether the command modifies state. If so, it accepts --reason and --request-id for the audit trail."""
    answers_without_region = False
    """Whether a command with `any_region` runs here if the other region is unavailable."""

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--format", choices=self.formats, default="table", help="default: table")
        if self.modifies_state:
            parser.add_argument("--reason", default="", help="reason, for the audit trail")
            parser.add_argument("--request-id", default="", help="a ticket or request id, for the audit trail")
        self.arguments(parser)

    def arguments(self, parser: ArgumentParser) -> None:
        """Add the arguments specific to this command."""

    @abstractmethod
    def run(self, **options: Any) -> None:
        """Run the command with the parsed arguments."""

    def handle(self, *_: Any, **options: Any) -> None:
        self._format = options["format"]
        try:
            if not self._run_elsewhere(options):
                self.run(**options)
                self._report_regions()
        except BadInput as error:
            raise CommandError(str(error), returncode=EXIT_USAGE) from error
        except DomainError as error:
            raise CommandError(str(error), returncode=EXIT_FAILURE) from error
        except CutOff as error:
            advice = " Until then, you can disable a key, an app or a tenant here." if self._info.revokes else ""
            raise CommandError(f"{error}{advice}", returncode=EXIT_FAILURE) from error
        except (OperationalError, InterfaceError) as error:
            raise CommandError(f"The database is unreachable: {error}".strip(), returncode=EXIT_FAILURE) from error

    def other_region(self, options: Mapping[str, Any]) -> str | None:
        """Return the region that must run a command with `any_region`, or None if it is this node's."""
        from control.management.forwarding import region_of  # noqa: PLC0415 - has models

        return region_of(options["bucket"])

    def portable(self, options: Mapping[str, Any]) -> dict[str, Any]:
        """Return the options for another region. They must be JSON, and name nothing on this machine."""
        return dict(options)

    def _run_elsewhere(self, options: Mapping[str, Any]) -> bool:
        if not self._info.any_region or _CALLER in options or (region := self.other_region(options)) is None:
            return False
        if IN_NODE in options:
            raise CommandError(f"The command needs the region {region!r}.")
        from control.management.forwarding import forward  # noqa: PLC0415 - has models

        sent = self.portable(options) | {_CALLER: _system_user()}
        return forward(self, self._name, region, sent, is_optional=self.answers_without_region)

    @property
    def _name(self) -> str:
        return type(self).__module__.rpartition(".")[2]

    @property
    def _info(self) -> CommandInfo:
        return COMMAND_TABLE[self._name]

    def _report_regions(self) -> None:
        """Say if the command has used the region's copy, and fail if a revocation has not reached every region."""
        from control.global_copy.link import LINK  # noqa: PLC0415 - parsing the arguments does without

        if LINK.region is None:
            return
        from control.services.topology import region_copies  # noqa: PLC0415 - has models

        info = self._info
        if LINK.is_cut_off and info.revokes:
            raise CommandError(
                "The change is in effect in this region only, which is cut off from the global database. The others "
                "get it when the link returns. To end the access there now, repeat the command in one of them.",
                returncode=EXIT_FAILURE,
            )
        if LINK.is_cut_off:
            self.stderr.write(f"anvil: warning: {region_copies.describe_cut()}")
        elif info.revokes and (unreached := region_copies.await_delivery(LINK.region, _DELIVERY_SECONDS)):
            raise CommandError(" ".join(["The change is saved.", *map(str, unreached)]), returncode=EXIT_FAILURE)

    def origin(self, options: Mapping[str, Any]) -> AuditOrigin:
        return AuditOrigin(
            f"command:{options.get(_CALLER) or _system_user()}", options["reason"], options["request_id"]
        )

    def show(self, row: Row) -> None:
        """Print one record as a JSON object or as a table of its fields."""
        if self._format == "table":
            self._write_table(["field", "value"], [[name, _format_cell(value)] for name, value in row.items()])
        else:
            self._write_json(row)

    def list(self, rows: Sequence[Row], *, columns: Sequence[str]) -> None:
        """Print records as a JSON array, JSON Lines or a table. An empty table still has its header."""
        if self._format == "json":
            self._write_json(list(rows))
        elif self._format == "jsonl":
            for row in rows:
                self._write_json(row)
        else:
            self._write_table(list(columns), [[_format_cell(row[column]) for column in columns] for row in rows])

    def list_page(
        self,
        limit: int,
        found: Any,
        row_of: Callable[[Any], Row],
        *,
        columns: Sequence[str],
        following: tuple[str, str] | None = None,
    ) -> None:
        """Print the first `limit` rows of a query, with a note on stderr if there are more.

        `following` is the pagination option and the field of the last row to pass to it.
        """
        rows = [row_of(each) for each in found[: limit + 1]]
        self.list(rows[:limit], columns=columns)
        if len(rows) > limit:
            more = f"--limit shows more, up to {MAX_LIST_LIMIT} at once"
            if following is not None:
                option, field = following
                more += f"; {option} {rows[limit - 1][field]} shows the next"
            self.stderr.write(f"Showing the first {limit}; there are more: {more}.")

    def _write_json(self, value: Any) -> None:
        self.stdout.write(json.dumps(value, default=_json_value, ensure_ascii=False))

    def _write_table(self, header: Sequence[str], rows: Sequence[Sequence[str]]) -> None:
        """Write left-aligned columns, which is too little to justify a dependency such as tabulate."""
        lines = [[name.upper().replace("_", " ") for name in header], *rows]
        widths = [max(len(line[index]) for line in lines) for index in range(len(header))]
        for line in lines:
            cells = [cell.ljust(width) for cell, width in zip(line, widths, strict=True)]
            self.stdout.write("  ".join(cells).rstrip())


def true_or_false(text: str) -> bool:
    """Parse a boolean argument. Raises ValueError, which argparse turns into a usage error."""
    match text.lower():
        case "true" | "yes" | "on" | "1":
            return True
        case "false" | "no" | "off" | "0":
            return False
    raise ValueError(text)


def _system_user() -> str:
    try:
        return getpass.getuser()
    except KeyError, OSError:  # A container's user may have no name.
        return f"uid {os.getuid()}"


def _format_cell(value: Any) -> str:
    if value is None:
        return "-"
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, datetime):
        return value.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    if isinstance(value, list | tuple):
        return ", ".join(_format_cell(entry) for entry in value) or "-"
    if isinstance(value, dict):
        return json.dumps(value, default=_json_value, ensure_ascii=False)
    return printable(str(value))


def printable(text: str) -> str:
    """Escape control characters, with which a name or a path could forge lines or drive the terminal."""
    return "".join(character if character.isprintable() else repr(character)[1:-1] for character in text)


def _json_value(value: Any) -> Any:
    if isinstance(value, datetime):
        return value.astimezone(UTC).isoformat().replace("+00:00", "Z")
    if isinstance(value, date):
        return value.isoformat()
    raise TypeError(f"{type(value).__name__} is not JSON")
