"""How commands are spelled. Loads nothing: `anvil --help` needs no more."""

from __future__ import annotations

SHORT_NAMES = {"anvil_serve": "serve"}
OWN_NOUNS = ("backup", "cluster", "debug", "import", "index", "relation", "repair")
"""Spelled without `admin`."""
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
"""Commands that are called as the console and the REST API call their things. Their first names go on as aliases."""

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
"""The option that names the thing a command is about, by its noun or where it differs by the command."""


def with_name(arguments: list[str]) -> list[str]:
    """`buckets_show photos` is `buckets_show --bucket photos`."""
    match arguments:
        case [command, name, *rest] if not name.startswith("-") and not command.endswith(("_list", "_replace")):
            option = _NAMED_BY.get(command) or _NAMED_BY.get(command.partition("_")[0])
            return [command, option, name, *rest] if option else arguments
    return arguments


def spelled(name: str) -> str:
    """`regions_create` as the `anvil` command takes it: `anvil admin regions create`."""
    if name in SHORT_NAMES:
        return f"anvil {SHORT_NAMES[name]}"
    if name in NEWER_WORDS:
        return f"anvil {NEWER_WORDS[name]}"
    noun, found, verb = name.partition("_")
    if not found:
        return f"anvil {name}"
    admin = "" if noun in OWN_NOUNS else "admin "
    return f"anvil {admin}{noun} {verb.replace('_', '-')}"
