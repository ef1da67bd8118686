"""The entry point of the S3 client commands.

The exit status is 0 on success, 1 if something failed or `diff` found a difference, and 2 for a usage error.
"""

from __future__ import annotations

import gc
import importlib
import os
import signal
import sys
from argparse import ArgumentParser, Namespace, _SubParsersAction
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING

from anvil.s3.errors import EXIT_FAILURE, CommandFailed
from anvil_cli.arguments import parse_quickly, parser
from anvil_cli.names import escape_unprintable
from anvil_cli.patterns import NameFilter

if TYPE_CHECKING:
    from anvil_cli.commands.completion import Completions
    from anvil_cli.session import CommandSession

INTERRUPTED = 128 + signal.SIGINT
_JOBS = 4
PIPE_CLOSED = 128 + signal.SIGPIPE
_MODULES = {
    **dict.fromkeys(("ls", "cat", "find", "share"), "read"),
    **dict.fromkeys(("cp", "mv", "sync"), "write"),
    **dict.fromkeys(("mb", "rb"), "buckets"),
    **dict.fromkeys(("undelete", "rewind"), "undo"),
    "diff": "diff",
    "du": "usage",
    "rm": "remove",
    "stat": "stat",
}
"""The module of each command that works on a store. Only that one is imported."""


def main(argv: Sequence[str], others: Completions | None = None) -> int:
    """Run a command and return its exit status. `others` lists the remaining `anvil` commands for completion."""
    arguments = parse(argv)
    for stream in (sys.stdout, sys.stderr):
        stream.reconfigure(errors="backslashreplace")  # type: ignore[union-attr] # a terminal may know fewer characters
    try:
        status = _run(arguments, others or {})
        sys.stdout.flush()
    except CommandFailed as error:
        lines = map(escape_unprintable, str(error).split("\n"))  # A store's message may contain a key.
        sys.stderr.write("anvil: " + "\n".join(lines) + "\n")
        return error.status
    except BrokenPipeError:  # The reader, such as `head`, has closed the pipe.
        os._exit(PIPE_CLOSED)
    except OSError as error:  # Writing the output or accessing the alias file failed.
        sys.stderr.write(f"anvil: {error}\n")
        return EXIT_FAILURE
    except KeyboardInterrupt:  # Exit without waiting for threads. Completed parts are kept for resuming.
        is_resumable = arguments.command in ("cp", "mv", "sync")
        hint = "; the same command goes on with the parts that are there" if is_resumable else ""
        if hasattr(arguments, "moment"):
            hint = f"; to resume, run the command again with the time {arguments.moment.isoformat()}"
        sys.stderr.write(f"\nanvil: interrupted{hint}\n")
        sys.stdout.flush()
        os._exit(INTERRUPTED)
    return status


def parse(argv: Sequence[str]) -> Namespace:
    """Parse the command line, and exit if it is invalid.

    Options may appear between names, as in `cp a b -r s3://photos`. With `--` they must come first, because argparse
    cannot combine both features.
    """
    if argv and argv[0] in _MODULES and (arguments := parse_quickly(argv)) is not None:
        return arguments
    whole = parser()
    own = _subcommands(whole).get(argv[0]) if argv else None
    # In commands such as `alias set`, the subcommand parses the arguments.
    if own is None or "--" in argv or _subcommands(own):
        return whole.parse_args(argv)
    return own.parse_intermixed_args(argv[1:], Namespace(command=argv[0]))


def _subcommands(one: ArgumentParser) -> Mapping[str, ArgumentParser]:
    return next((action.choices for action in one._actions if isinstance(action, _SubParsersAction)), {})


def _run(arguments: Namespace, others: Completions) -> int:
    if arguments.command == "completion":
        from anvil_cli.commands.completion import completion_script, places  # noqa: PLC0415 - each command loads what it needs

        if arguments.shell == "places":
            sys.stdout.writelines(f"{one}\n" for one in places(arguments.word, os.environ))
        else:
            sys.stdout.write(completion_script(arguments.shell, others))
        return 0
    if arguments.command == "alias":
        from anvil_cli.commands.alias import run_alias  # noqa: PLC0415

        run_alias(os.environ, arguments)
        return 0

    from anvil_cli.output import CommandOutput  # noqa: PLC0415
    from anvil_cli.session import CommandSession  # noqa: PLC0415

    output = CommandOutput(as_json=getattr(arguments, "json", False), quiet=getattr(arguments, "quiet", False))
    session = CommandSession(
        os.environ,
        output,
        getattr(arguments, "jobs", _JOBS),
        getattr(arguments, "profile", ""),
        getattr(arguments, "endpoint_url", None) or "",
    )
    try:
        if arguments.command == "personaldb":
            return _with_gc_enabled(_personaldb())(session, arguments) or 0
        session.at = getattr(arguments, "at", None)
        name_filter = NameFilter(getattr(arguments, "rules", None) or ())
        status = _with_gc_enabled(_command(arguments.command))(session, arguments, name_filter)
    except CommandFailed:  # An interrupt skips this, because it must not wait for the network.
        session.close()
        raise
    finally:
        output.close()
    session.close()
    return status or (EXIT_FAILURE if output.has_failed else 0)


def _with_gc_enabled[Command](command: Command) -> Command:
    """Enable garbage collection now that `command` is imported, and return it.

    Imports leave no garbage, so the objects created so far are excluded from collection.
    """
    gc.freeze()
    gc.enable()
    return command


def _personaldb() -> Callable[[CommandSession, Namespace], int | None]:
    try:
        from anvil_cli.personaldb.commands import run  # noqa: PLC0415
    except ModuleNotFoundError as error:
        if error.name != "apsw":
            raise
        advice = "pip install 'anvil-store[personaldb]', or use the full image instead of the slim one"
        raise CommandFailed(f"PersonalDB needs the package apsw: {advice}") from error
    return run


def _command(name: str) -> Callable[[CommandSession, Namespace, NameFilter], int | None]:
    module = importlib.import_module(f"anvil_cli.commands.{_MODULES[name]}")
    return getattr(module, "undo" if _MODULES[name] == "undo" else name)  # type: ignore[no-any-return]
