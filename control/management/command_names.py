"""Maps Django command names to `anvil` subcommands, using the command table."""

from __future__ import annotations

from control.management.command_table import COMMAND_TABLE


def expand_positional_name(arguments: list[str]) -> list[str]:
    """Turn a positional name into its option: `buckets_show photos` becomes `buckets_show --bucket photos`."""
    match arguments:
        case [command, name, *rest] if command in COMMAND_TABLE and not name.startswith("-"):
            option = COMMAND_TABLE[command].target
            return [command, option, name, *rest] if option else arguments
    return arguments


def cli_name(name: str) -> str:
    """Return the `anvil` command line for a Django command: `regions_create` becomes `anvil admin regions create`."""
    return f"anvil {COMMAND_TABLE[name].spelling if name in COMMAND_TABLE else name}"
