"""The base class of all Anvil commands, which standardizes usage text, output escaping and error reporting."""

from __future__ import annotations

import json
import re
import sys
from argparse import ArgumentParser
from collections.abc import Callable
from typing import Any, Final

from django.core.management.base import BaseCommand, CommandError, OutputWrapper

from anvil.s3.text_files import UnreadableText
from control.management.command_names import cli_name

_CONTROL: Final = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]|\r(?!\n)")
"""Control characters other than tabs and line ends, Unicode's line separators, and bidirectional overrides."""


class _EscapingOutput(OutputWrapper):
    """Keeps user data from controlling the terminal. The escapes are JSON's, so JSON output keeps its meaning.

    Line breaks pass. A command that prints one value a line must also use `printable`.
    """

    def write(self, msg: str = "", style_func: Callable[[str], str] | None = None, ending: str | None = None) -> None:  # type: ignore[override]
        text = _CONTROL.sub(lambda found: f"\\u{ord(found[0]):04x}", msg)
        try:
            super().write(text, style_func, ending)
        except UnicodeEncodeError:  # The locale lacks some of the characters.
            super().write(re.sub(r"[^\x00-\x7f]", lambda found: json.dumps(found[0])[1:-1], text), style_func, ending)


class AnvilCommand(BaseCommand):
    requires_system_checks: tuple[str, ...] = ()
    _called_from_command_line: bool
    # Django adds these options to every command. They still work, but would clutter the help.
    suppressed_base_arguments = {
        "--version", "--verbosity", "--settings", "--pythonpath", "--traceback", "--no-color", "--force-color",
    }  # fmt: skip

    def create_parser(self, prog_name: str, subcommand: str, **kwargs: Any) -> Any:
        parser: ArgumentParser = super().create_parser(prog_name, subcommand, **kwargs)
        parser.prog = cli_name(subcommand)
        return parser

    def execute(self, *args: Any, **options: Any) -> Any:
        error_style = self.stderr.style_func
        self.stdout = _EscapingOutput(options.pop("stdout", None) or sys.stdout)
        self.stderr = _EscapingOutput(options.pop("stderr", None) or sys.stderr)
        self.stderr.style_func = error_style
        try:
            try:
                return super().execute(*args, **options)
            except UnreadableText as error:
                raise CommandError(str(error), returncode=error.status) from error
        except CommandError as error:
            if not self._called_from_command_line or options["traceback"]:
                raise
            self.stderr.write(f"anvil: {error}")
            sys.exit(error.returncode)
