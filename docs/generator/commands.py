"""The page of commands, from the commands' own argument parsers."""

from __future__ import annotations

import argparse
from collections import Counter
from collections.abc import Container, Iterable, Iterator
from dataclasses import dataclass

from django.core.management import get_commands, load_command_class
from django.core.management.base import BaseCommand, DjangoHelpFormatter

from anvil_cli.arguments import parser
from anvil_site.configuration.options import OPTIONS
from anvil_site.migration_request import migrate_parser
from control.management.command_names import cli_name
from docs.generator.markdown import code, page, table

OWN_APPS = ("anvil_site", "control", "dataplane")
DJANGO_OPTIONS = DjangoHelpFormatter.show_last | {"--help"}
NODE_FLAGS = {flag for option in OPTIONS for flag in (option.flag, f"{option.flag}-file")}
MIN_SHARING = 5
"""The number of commands from which a flag is described only once."""


@dataclass(frozen=True)
class Argument:
    names: tuple[str, ...]
    choices: tuple[str, ...]
    is_required: bool
    help: str

    def row(self) -> tuple[str, str]:
        names = ", ".join(map(code, self.names)) + (f" ({', '.join(self.choices)})" if self.choices else "")
        return names, "; ".join(filter(None, ("required" if self.is_required else "", self.help)))


@dataclass(frozen=True)
class Command:
    name: str
    spelling: str
    summary: str
    arguments: list[Argument]
    takes_node_options: bool = False


def own_commands() -> Iterator[tuple[str, BaseCommand]]:
    for name, application in sorted(get_commands().items()):
        label = application if isinstance(application, str) else type(application).__module__
        if label.split(".")[0] in OWN_APPS:
            yield name, load_command_class(label, name)


def _arguments(parser: argparse.ArgumentParser, left_out: Container[str]) -> list[Argument]:
    return [
        Argument(
            tuple(action.option_strings) or (str(action.metavar or action.dest),),
            tuple(map(str, action.choices)) if isinstance(action.choices, tuple | list) else (),
            action.required,
            action.help or "",
        )
        for action in parser._actions
        if action.help != argparse.SUPPRESS and not any(flag in left_out for flag in action.option_strings)
    ]


def _client_commands(parent: argparse.ArgumentParser, name: str = "") -> Iterator[Command]:
    groups = [action for action in parent._actions if isinstance(action, argparse._SubParsersAction)]
    if not groups:
        yield Command(name, f"anvil {name}", parent.description or "", _arguments(parent, {"--help"}))
    for group in groups:
        for word, child in group.choices.items():
            yield from _client_commands(child, f"{name} {word}".strip())


def _administration_commands() -> Iterator[Command]:
    for name, command in own_commands():
        own_parser = command.create_parser("anvil", name)
        is_node = all(option.flag in own_parser._option_string_actions for option in OPTIONS)
        arguments = _arguments(own_parser, DJANGO_OPTIONS | NODE_FLAGS if is_node else DJANGO_OPTIONS)
        yield Command(name, cli_name(name), command.help, arguments, is_node)
    migrate = migrate_parser()
    yield Command("migrate", migrate.prog, migrate.description or "", _arguments(migrate, {"--help"}))


def _shared_flags(commands: Iterable[Command]) -> list[Argument]:
    """Return the optional flags that many commands describe alike. Of several meanings, the most common is shared."""
    counts = Counter(argument for command in commands for argument in command.arguments)
    shared: dict[str, Argument] = {}
    for argument, count in counts.most_common():
        if count >= MIN_SHARING and argument.help and not argument.is_required and argument.names[0].startswith("-"):
            shared.setdefault(argument.names[-1], argument)
    return [shared[flag] for flag in sorted(shared)]


def _table(arguments: Iterable[Argument]) -> str:
    return table(("argument", "meaning"), map(Argument.row, arguments))


def _section(command: Command, shared: Container[Argument]) -> Iterator[str]:
    yield f"## {command.name}"
    yield f"{code(command.spelling)}: {command.summary}"
    if command.takes_node_options:
        yield "This command accepts every [node option](options.md) as a flag."
    if own := [argument for argument in command.arguments if argument not in shared]:
        yield _table(own)
    if flags := [code(argument.names[-1]) for argument in command.arguments if argument in shared]:
        yield f"[Shared](#shared-flags): {', '.join(flags)}"


def commands_page() -> str:
    clients = list(_client_commands(parser()))
    commands = [*clients, *sorted(_administration_commands(), key=lambda command: command.name)]
    shared = _shared_flags(commands)
    return page(
        "Commands",
        f"The [client commands](../use/anvil-command.md), from `{clients[0].name}` to `{clients[-1].name}`, work "
        "with any S3 store. The administration commands follow. Their headings are their names for `manage.py`, as "
        "in `manage.py buckets_list`.\n\nCommands write data to standard output and errors to standard error. The "
        "exit status is 0 on success, 1 if the operation was refused or failed, and 2 for a usage error. It is 141 if "
        "the reader of the output has closed the pipe.\n\n"
        "Administration commands "
        "find the database through the database URLs or `STORAGE_PATH`. If no node is running the embedded database, "
        "the command starts it temporarily. Only `anvil serve` and `anvil migrate` create or upgrade a database. "
        "You can "
        "give the name of the resource as the first argument instead of as an option, as in `anvil admin buckets "
        "show photos`.",
        "## Shared flags",
        'A command accepts those that it lists after "Shared".',
        _table(shared),
        *(block for command in commands for block in _section(command, shared)),
    )
