"""Loads option values from flags, the environment, ENV_FILE and the defaults, in that order of precedence.

A variable may use the option's name or an alias. `NAME_FILE` names a file that contains the value.
"""

from __future__ import annotations

import argparse
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from anvil.s3.endpoints import redact_url
from anvil.s3.text_files import UnreadableText, read_text_file
from anvil_site.configuration import option_kinds as kinds
from anvil_site.configuration.env_file import env_file_warnings, misspelled_options, parse_env_file
from anvil_site.configuration.option_checks import find_option_conflicts
from anvil_site.configuration.option_definition import InvalidOptions, Option, flag
from anvil_site.configuration.option_kinds import ListenAddress
from anvil_site.configuration.options import OPTIONS, Options
from anvil_site.configuration.resources import usable_resources
from anvil_site.configuration.sign_in_setup import apply_minio_switches
from anvil_site.configuration.vault_options import without_vault_cli_variables

SECRETS_OPTIONAL_VARIABLE = "ANVIL_INTERNAL_SECRETS_OPTIONAL"
"""The variable with which a command that may not need the node's secrets accepts database URLs without them."""
_ADMIN_PORT = 50052
RENAMED = {
    f"{old}{suffix}": f"{new}{suffix}"
    for old, new in (
        ("ANVIL_CLUSTER_SECRET", "CLUSTER_SECRET"),
        ("ANVIL_SECRET_ENCRYPTION_KEY_PREVIOUS_KEYS", "ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS"),
        ("HTTP_BIND_ADDR", "API_LISTEN_ADDR"),
        ("PUBLIC_GRPC_ADDR", "PUBLIC_API_ADDR"),
    )
    for suffix in ("", "_FILE")
}
"""Former names. Ignoring one would leave a node alone, without its old keys, or listening on every interface."""
_NAMES = frozenset(name for option in OPTIONS for name in option.names).union(RENAMED)


def load_options(environ: Mapping[str, str], argv: Sequence[str] = ()) -> Options:
    """Load the options from the environment and the command line.

    Raise `InvalidOptions` listing all invalid or missing values. An unknown flag makes argparse exit the process.
    """
    if not argv:  # Building the parser takes longer than all the rest.
        return options_from(environ, {})
    parser = argparse.ArgumentParser(prog="anvil_serve", allow_abbrev=False)
    add_flags(parser)
    return options_from(environ, vars(parser.parse_args(argv)))


def add_flags(parser: argparse.ArgumentParser) -> None:
    """Add a flag for each option and alias, and `--NAME-file` for each secret.

    Values are stored as text under the option's `name`.
    """
    group = parser.add_argument_group("node options (each is also an environment variable)")
    for option in OPTIONS:
        default = f" Default: {option.default}." if option.default else ""
        text = f"{option.reason}{default} [{option.variable}]".replace("%", "%%")
        more: dict[str, Any] = {"nargs": "?", "const": "true"} if option.kind is kinds.BOOLEAN else {}
        group.add_argument(*map(flag, option.variables), dest=option.name, metavar="VALUE", help=text, **more)
        if option.secret:
            group.add_argument(
                f"{option.flag}-file",
                dest=f"{option.name}_file",
                metavar="PATH",
                help=f"File that contains {option.variable}; unlike a flag, it is hidden from other users.",
            )


def options_from(environ: Mapping[str, str], flags: Mapping[str, Any]) -> Options:
    """Build the options from the environment and parsed flags, or raise `InvalidOptions`.

    `flags` maps option names to text or None, as set up by `add_flags`. Other keys are ignored.
    """
    problems: list[str] = []
    sources = [environment_with_flags(environ, flags)]
    sources.append(_env_file(sources[0], problems))
    problems += misspelled_options(sources[1], _NAMES, {*sources[0], *sources[1]})
    problems += _renamed_options(sources)
    sources[0] = without_vault_cli_variables(sources[0], sources[1])
    sources = apply_minio_switches(sources)
    values: dict[str, Any] = {}
    resources = usable_resources(environ)
    for option in OPTIONS:
        text, source = _lookup(option, sources, problems)
        if option.name == "workers" and text.lower() == "auto":
            urls = (_lookup(each, sources, [])[0] for each in OPTIONS if "GLOBAL_DATABASE_URL" in each.variables)
            text = str(resources.workers(has_embedded_database=not any(urls)))
        if not text:
            values[option.name] = () if option.kind.many else None
            continue
        try:
            values[option.name] = option.kind.parse(text)
        except ValueError as error:
            shown = "its value" if option.secret else repr(redact_url(text) if "://" in text else text)
            problems.append(f"{source}: {shown} {error}")
            values[option.name] = None
    if not problems:
        values["admin_listen"] = values["admin_listen"] or _default_admin_listen(values["api_listen"])
        if not any(each.get(f"TRANSFER_MEMORY{end}", "").strip() for each in sources for end in ("", "_FILE")):
            values["transfer_memory_bytes"] = resources.transfer_memory(
                values["workers"], values["transfer_memory_bytes"], 8 * values["segment_bytes"]
            )
        problems += find_option_conflicts(Options(**values), needs_secrets=SECRETS_OPTIONAL_VARIABLE not in environ)
    if problems:
        raise InvalidOptions(problems)
    return Options(**values)


def option_text(variable: str, environ: Mapping[str, str]) -> str:
    """Return an option's unvalidated text.

    Django's settings use this, because they must load even if options are invalid.
    """
    ignored: list[str] = []
    option = next(option for option in OPTIONS if option.variable == variable)
    return _lookup(option, [environ, _env_file(environ, ignored)], ignored)[0]


def is_option_set(variable: str, environ: Mapping[str, str]) -> bool:
    """Return whether the environment or ENV_FILE sets an option, under any of its names."""
    option = next(option for option in OPTIONS if option.variable == variable)
    return any(source.get(name, "").strip() for source in (environ, _env_file(environ, [])) for name in option.names)


def option_sources(environ: Mapping[str, str]) -> dict[str, str]:
    """Describe the place from which each option is read, by variable. Options that are not set are left out."""
    env_file, found = _env_file(environ, []), {}
    places = (
        (env_file, f"the options file {Path(environ.get('ENV_FILE', '').strip()).absolute()}"),
        (without_vault_cli_variables(environ, env_file), "its environment or command line"),
    )
    for source, place in places:
        for option in OPTIONS:
            for variable in option.variables:
                if file := source.get(f"{variable}_FILE"):
                    found[option.variable] = f"the file {Path(file).absolute()}"
                elif source.get(variable, "").strip():
                    found[option.variable] = place
    return found


def client_variables(environ: Mapping[str, str]) -> dict[str, str]:
    """Return the variables with which an S3 client command finds the node of ENV_FILE if it has no other endpoint."""
    from anvil.s3.endpoints import FALLBACK_STORAGE_PATH  # noqa: PLC0415 - only client commands need the S3 client

    return {FALLBACK_STORAGE_PATH: environ.get(FALLBACK_STORAGE_PATH) or option_text("STORAGE_PATH", environ)}


def environment_with_flags(environ: Mapping[str, str], flags: Mapping[str, Any]) -> dict[str, str]:
    """Return a copy of `environ`, for a child process, in which each flag replaces all variables of its option."""
    result = dict(environ)
    for option in OPTIONS:
        for suffix, key in (("", option.name), ("_FILE", f"{option.name}_file")):
            value = flags.get(key)
            if value is not None:
                for variable in option.variables:
                    result.pop(variable, None)
                    result.pop(f"{variable}_FILE", None)
                result[f"{option.variable}{suffix}"] = str(value)
    return result


def format_option_value(value: Any) -> str:
    """Format a parsed value as an operator would write it."""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, bytes):
        return value.hex()
    if isinstance(value, float):
        return f"{value:.15g}"
    if isinstance(value, tuple):
        if len(value) == 2 and isinstance(value[0], str) and isinstance(value[1], bytes):
            return f"{value[0]}:{value[1].hex()}"
        return ",".join(format_option_value(entry) for entry in value)
    return str(value)


def option_file_warnings(environ: Mapping[str, str]) -> list[str]:
    """Return the warnings about ENV_FILE, such as unknown names."""
    return env_file_warnings(_env_file_text(environ, []), _NAMES, environ)


def _renamed_options(sources: Sequence[Mapping[str, str]]) -> list[str]:
    return [
        f"{prefix}{old}: this name is no longer read. Rename it to {prefix}{new}"
        for old, new in RENAMED.items()
        for prefix in ("", "ANVIL_")
        if any(source.get(prefix + old, "").strip() for source in sources)
    ]


def _env_file_text(environ: Mapping[str, str], problems: list[str]) -> str:
    path = environ.get("ENV_FILE", "").strip()
    try:
        return read_text_file(Path(path).absolute()) if path else ""
    except UnreadableText as error:
        problems.append(f"ENV_FILE: {error}")
        return ""


def _env_file(environ: Mapping[str, str], problems: list[str]) -> dict[str, str]:
    if not (text := _env_file_text(environ, problems)):
        return {}
    values, wrong = parse_env_file(text, _NAMES)
    problems += wrong
    return values


def _lookup(option: Option, sources: Sequence[Mapping[str, str]], problems: list[str]) -> tuple[str, str]:
    """Return an option's text and variable name from the first source that sets it, or its default.

    Aliases with conflicting values are reported in `problems`.
    """
    for environ in sources:
        found: dict[str, str] = {}
        for variable in option.variables:
            try:
                file = environ.get(f"{variable}_FILE")
                text = read_text_file(Path(file).absolute(), secret=True) if file else environ.get(variable, "")
            except UnreadableText as error:
                problems.append(f"{variable}_FILE: {error}")
                continue
            if text.strip():
                found[variable] = text.strip()
        if len(set(found.values())) > 1:
            problems.append(f"{' and '.join(found)} are the same option and have different values")
        if found:
            return next(iter(found.values())), next(iter(found))
    return option.default, option.variable


def _default_admin_listen(api: ListenAddress) -> ListenAddress:
    """Return the console's default address, using the next port if the API occupies the usual one."""
    return ListenAddress("127.0.0.1", _ADMIN_PORT if api.port != _ADMIN_PORT else _ADMIN_PORT + 1)
