"""The page of commands, from the commands' own argument parsers."""

from __future__ import annotations

import argparse
from collections.abc import Container, Iterator

from django.core.management import get_commands, load_command_class
from django.core.management.base import BaseCommand, DjangoHelpFormatter

from anvil_cli.arguments import parser
from anvil_site.configuration.options import OPTIONS
from control.management.command_names import cli_name
from docs.generator.markdown import code, page, table

OWN_APPS = ("anvil_site", "control", "dataplane")
DJANGO_OPTIONS = DjangoHelpFormatter.show_last | {"--help"}


def own_commands() -> Iterator[tuple[str, BaseCommand]]:
    for name, application in sorted(get_commands().items()):
        label = application if isinstance(application, str) else type(application).__module__
        if label.split(".")[0] in OWN_APPS:
            yield name, load_command_class(label, name)


def _arguments(command: BaseCommand, name: str) -> Iterator[tuple[str, str]]:
    node_options: set[str] = set()
    if name in ("anvil_serve", "server"):  # the page says of it that it takes them all
        node_options = {flag for option in OPTIONS for flag in (option.flag, f"{option.flag}-file")}
    return _rows(command.create_parser("anvil", name), DJANGO_OPTIONS | node_options)


def _rows(parser: argparse.ArgumentParser, left_out: Container[str]) -> Iterator[tuple[str, str]]:
    for action in parser._actions:
        if any(option in left_out for option in action.option_strings) or action.help == argparse.SUPPRESS:
            continue
        shown = ", ".join(map(code, action.option_strings)) or code(str(action.metavar or action.dest))
        if isinstance(action.choices, tuple | list):
            shown += f" ({', '.join(map(str, action.choices))})"
        yield (
            shown,
            ("required" if action.required else "")
            + ("; " if action.required and action.help else "")
            + (action.help or ""),
        )


def _for_users() -> Iterator[str]:
    """Of `anvil_cli`, whose parsers hold further ones: `alias` has `alias set`."""
    open_parsers = [("", parser())]
    while open_parsers:
        name, one = open_parsers.pop(0)
        below = [action for action in one._actions if isinstance(action, argparse._SubParsersAction)]
        for action in below:
            open_parsers[:0] = [(f"{name} {word}".strip(), own) for word, own in action.choices.items()]
        if not below:
            yield f"## {name}"
            yield f"`anvil {name}`, for any S3 store\n\n{one.description}"
            if rows := list(_rows(one, {"--help"})):
                yield table(("argument", "meaning"), rows)


def commands_page() -> str:
    blocks = list(_for_users())
    for name, command in own_commands():
        blocks.append(f"## {name}")
        blocks.append(f"`manage.py {name}` = `{cli_name(name)}`\n\n{command.help}")
        if name in ("anvil_serve", "server"):
            blocks.append("This command accepts every [node option](options.md) as a flag.")
        rows = list(_arguments(command, name))
        if rows:
            blocks.append(table(("argument", "meaning"), rows))
    return page(
        "Commands",
        "This page lists every command and its arguments. The [client commands](../use/anvil-command.md) come first. "
        "They are followed by the administration commands, which you can run through either `anvil` or "
        "`manage.py`.\n\nCommands write data to standard output and errors to standard error. The exit status is 0 "
        "on success, 1 if the operation was refused or failed, and 2 for a usage error.\n\nAdministration commands "
        "find the database through the database URLs or `STORAGE_PATH`. If no node is running the embedded database, "
        "the command starts it temporarily. Only `anvil serve` and `anvil migrate` create a new database. You can "
        "give the name of the resource as the first argument instead of as an option, as in `anvil admin buckets "
        "show photos`.",
        *blocks,
    )
