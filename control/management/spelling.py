"""Maps Django command names to `anvil` subcommands. The module imports nothing, so that `anvil --help` stays fast."""

from __future__ import annotations

SHORT_NAMES = {"anvil_serve": "serve"}
OWN_NOUNS = ("backup", "cluster", "debug", "import", "index", "relation", "repair")
"""The command groups that are invoked without the `admin` prefix."""
NEWER_WORDS = {
    "policies_check": "policy check",
    "policies_explain": "policy explain",
    "policies_grant": "admin grants create",
    "policies_list": "admin grants list",
    "policies_revoke": "admin grants delete",
    **{
        f"keys_{verb}": f"admin encryption-keys {verb}"
        for verb in ("create", "delete", "disable", "enable", "list", "rotate")
    },
}
"""The commands renamed to match the terms of the console and the REST API. Their original names remain as aliases."""

_NAMED_BY = {
    "apps": "--app-name",
    "buckets": "--bucket",
    "credentials": "--client-id",
    "credentials_create": "--app-name",
    "keys": "--name",
    "nodes": "--node",
    "regions": "--name",
    "remotes": "--name",
    "replication": "--bucket",
    "stores": "--number",
    "tenants": "--name",
    "users": "--username",
    "webhooks": "--webhook-name",
}
"""The option that identifies a command's target, by command group or, for exceptions, by command."""


def with_name(arguments: list[str]) -> list[str]:
    """Turn a positional name into its option: `buckets_show photos` becomes `buckets_show --bucket photos`."""
    match arguments:
        case [command, name, *rest] if not name.startswith("-") and not command.endswith(("_list", "_replace")):
            option = _NAMED_BY.get(command) or _NAMED_BY.get(command.partition("_")[0])
            return [command, option, name, *rest] if option else arguments
    return arguments


def spelled(name: str) -> str:
    """Return the `anvil` command line for a Django command: `regions_create` becomes `anvil admin regions create`."""
    if name in SHORT_NAMES:
        return f"anvil {SHORT_NAMES[name]}"
    if name in NEWER_WORDS:
        return f"anvil {NEWER_WORDS[name]}"
    noun, found, verb = name.partition("_")
    if not found:
        return f"anvil {name}"
    admin = "" if noun in OWN_NOUNS else "admin "
    return f"anvil {admin}{noun} {verb.replace('_', '-')}"
