"""The page of options, from `anvil_site/configuration/options.py`."""

from __future__ import annotations

from anvil_site.configuration.option_definition import Option
from anvil_site.configuration.options import OPTIONS
from docs.generator.markdown import code, page, table


def _default(option: Option) -> str:
    return code(option.default) if option.default else "not set"


def _meaning(option: Option) -> str:
    notes = [option.reason]
    if option.unit and option.unit not in {"seconds", "bytes"}:
        notes.append(f"Unit: {option.unit}.")
    if option.secret:
        notes.append("Secret.")
    if option.reloadable:
        notes.append("Reloaded on SIGHUP.")
    return " ".join(notes)


def options_page() -> str:
    rows = [
        (
            code(option.variable),
            code(option.flag),
            option.kind.name,
            _default(option),
            _meaning(option),
            ", ".join(map(code, option.aliases)),
        )
        for option in OPTIONS
    ]
    return page(
        "Options",
        "You can set each option as an environment variable or as a flag of `anvil serve`. Flags take precedence "
        "over the environment, which takes precedence over the file named by `ENV_FILE`. To read the option `NAME` "
        "from a file, set `NAME_FILE` to its path. If a value is invalid or a required one is missing, the node "
        "lists all such options and exits with status 2 before it opens a port.",
        "Give the options that are marked as secret in a file, with `NAME_FILE` or `--name-file`, so that other users "
        "cannot see them in the environment or on the command line. The names under *also accepted* work as flags too.",
        table(("variable", "flag", "kind", "default", "meaning", "also accepted"), rows),
    )
