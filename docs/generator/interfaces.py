"""The page that says where each thing can be done: console, commands, REST API; or why not there.

What is compared comes from the code: the console's pages, all commands, the paths of the REST API. `unplaced` is what
the table below does not know, and a test wants it to be nothing.
"""

from __future__ import annotations

import fnmatch
from collections.abc import Iterator, Mapping
from fnmatch import fnmatchcase
from typing import Any, Final, NamedTuple

import yaml
from django.contrib import admin
from django.contrib.admin import ModelAdmin

from anvil_cli import COMMANDS
from control.api.openapi import resource_name
from control.management.command_names import cli_name
from control.menu import ADMIN_MENU
from docs.generator.commands import own_commands
from docs.generator.markdown import code, page, table

Places = tuple[str, ...]
"""Nouns of commands, first parts of REST paths, or names of the console's pages without `control_`; with wildcards."""

_BY_IAM = "use the IAM API: `aws iam`"
_BY_S3 = "use the S3 API: `aws s3api`"
_LOCAL = "command line only, because it works on local files"


class ManagedResource(NamedTuple):
    """Each of the last three is where it can be done, or a sentence that says why not."""

    name: str
    console: Places | str
    commands: Places | str
    rest: Places | str


THINGS: Final = (
    ManagedResource(
        "Objects",
        (
            "objects",
            "folder",
            "object",
            "download",
            "upload",
            "deletion",
            "deletion_count",
            "search",
            "archive",
            "archive_check",
            "folder_sizes",
            "move",
            "unfinished_uploads",
        ),
        ("ls", "cp", "mv", "sync", "rm", "cat", "stat", "du", "find", "diff", "share", "mb", "rb", "import"),
        "use `buckets/NAME/objects/` and `presign/`; object data is transferred only through S3",
    ),
    ManagedResource("Undelete, rewind", ("undo",), ("undelete", "rewind"), _BY_S3),
    ManagedResource("Search", "use the object browser", ("search",), ("search",)),
    ManagedResource("Text indexes", ("indexes",), ("index",), _BY_S3),
    ManagedResource(
        "Changes as they happen",
        "intended for programs; see [watches](../extensions/native-api.md)",
        ("watch",),
        _BY_S3,
    ),
    ManagedResource("PersonalDB: shared SQLite files", ("personaldbgrouprow",), ("personaldb",), ("personaldb",)),
    ManagedResource("Buckets, quotas", ("bucket",), ("buckets",), ("buckets",)),
    ManagedResource("Tenants, quotas, rates", ("tenant",), ("tenants",), ("tenants", "onboarding")),
    ManagedResource("Apps", ("app",), ("apps",), ("apps",)),
    ManagedResource("Access keys of apps", ("credential",), ("credentials",), ("credentials",)),
    ManagedResource("Access to a bucket or folder", ("give_access", "invitation"), ("access",), ("access",)),
    ManagedResource("A member's own access", ("my_buckets", "temporary_credentials"), _BY_S3, _BY_S3),
    ManagedResource("Grants", ("grant",), ("grants",), ("grants",)),
    ManagedResource("Why a request is refused", ("access_check",), ("policy",), "`anvil policy explain`"),
    ManagedResource("IAM users, groups, roles, policies", ("iam*",), _BY_IAM, ("iam/*",)),
    ManagedResource("IAM identity providers", ("openidprovider",), _BY_IAM, _BY_IAM),
    ManagedResource(
        "Relationships", "use the command or the native API", ("relation",), "use the SpiceDB-compatible gRPC API"
    ),
    ManagedResource("Encryption keys", ("encryptionkey",), ("encryption-keys",), ("encryption-keys",)),
    ManagedResource("The server key", _LOCAL, ("server-key",), _LOCAL),
    ManagedResource("Webhooks", ("webhook",), ("webhooks",), ("webhooks",)),
    ManagedResource("Replication", ("remote",), ("remotes", "replication"), ("remotes",)),
    ManagedResource("Remote tiers", ("tierrow",), ("tiers",), ("tiers",)),
    ManagedResource("Console users", ("adminuser",), ("users",), ("users",)),
    ManagedResource("REST tokens", "see the account menu", ("tokens", "drf_create_token"), ("token", "tokens")),
    ManagedResource("Audit trail", ("auditentry",), ("audit",), ("audit",)),
    ManagedResource("Usage for invoices", ("usage",), ("usage",), ("usage",)),
    ManagedResource(
        "Capacity, requests, latency",
        "see the charts on the overview, bucket, tenant and node pages",
        ("statistics",),
        ("statistics",),
    ),
    ManagedResource("Metrics", "see the charts; Prometheus reads `/metrics`", "`curl NODE/metrics`", ("metrics",)),
    ManagedResource(
        "Live requests", ("trace",), ("trace",), "a stream, not a resource: use `anvil trace --format jsonl`"
    ),
    ManagedResource("Logs", ("logs",), ("logs",), ("logs",)),
    ManagedResource("Cluster", ("cluster",), ("cluster",), ("cluster",)),
    ManagedResource("Nodes", ("node",), ("nodes",), ("nodes",)),
    ManagedResource("Regions, failure domains", ("region", "cell"), ("regions",), ("regions", "cells")),
    ManagedResource("Standby buckets", "see the bucket's overview", ("standbys",), "use `anvil admin standbys`"),
    ManagedResource("Stores", ("store",), ("stores",), ("stores",)),
    ManagedResource("Repair, scrubbing", ("repair",), ("repair",), ("repair",)),
    ManagedResource("Background tasks, leases", ("taskrow", "leaserow"), ("tasks", "leases"), ("tasks", "leases")),
    ManagedResource(
        "Backups",
        "use `anvil backup`, because a backup can take hours",
        ("backup", "export"),
        "use `anvil backup`, because a backup can take hours",
    ),
    ManagedResource(
        "A node's options, start, health, verification, recovery, database upgrades, bug reports",
        _LOCAL,
        ("serve", "server", "config", "healthcheck", "smoke", "speedtest", "verify", "recover", "database", "debug"),
        _LOCAL,
    ),
    ManagedResource("Configuration as code", _LOCAL, ("apply", "describe"), _LOCAL),
    ManagedResource("The start and stop of a Kubernetes pod", _LOCAL, ("pod",), _LOCAL),
    ManagedResource("Endpoint aliases and shell completion", _LOCAL, ("alias", "completion"), _LOCAL),
)

_MODEL_PAGES: Final = {"changelist": "list", "add": "add", "change": "change", "delete": "delete"}
_METHODS: Final = {"get": "show", "post": "create", "patch": "change", "delete": "delete"}


def console_pages() -> dict[str, list[str]]:
    """What can be done, by the name of a model or page."""
    admin.autodiscover()
    found: dict[str, list[str]] = {}
    for model_admin in admin.site._registry.values():
        if not model_admin.__class__.__module__.startswith("control."):
            continue
        own = model_admin.opts.model_name or ""
        found.setdefault(own, []).extend(_verbs(model_admin))
        for pattern in model_admin.get_urls():
            name = (getattr(pattern, "name", None) or "").removeprefix("control_")
            if name and not name.startswith(f"metadata_{own}") and not name.startswith(f"{own}_"):
                found.setdefault(name, [])
            elif name.startswith(f"{own}_") and (verb := name.removeprefix(f"{own}_")) not in (
                *_MODEL_PAGES,
                "history",
            ):
                found[own].append(verb.replace("_", "-"))
    return found


def _verbs(of: ModelAdmin[Any]) -> Iterator[str]:
    yield "list"
    for attribute, verb in (("add_form_class", "add"), ("change_form_class", "change"), ("removable", "delete")):
        if getattr(of, attribute, None):
            yield verb


def command_verbs() -> dict[str, list[str]]:
    """By noun; commands of one word have none."""
    found: dict[str, list[str]] = {name: [] for name in COMMANDS}
    for name, _ in own_commands():
        words = cli_name(name).split()[1:]
        words = words[1:] if words[0] == "admin" else words
        found.setdefault(words[0], []).extend(words[1:])
    return found


def rest_verbs(document: Mapping[str, Any]) -> dict[str, list[str]]:
    """By the first part of the path."""
    found: dict[str, list[str]] = {}
    for path, operations in document["paths"].items():
        own = path.removeprefix("/api/v1/").strip("/")
        noun = resource_name(own)
        more = own.removeprefix(noun).strip("/").split("/")
        action = more[-1] if not more[-1].startswith("{") else ""
        for method, operation in operations.items():
            verb = "list" if operation["operationId"].endswith("_list") and not action else _METHODS[method]
            found.setdefault(noun, []).append(action or verb)
    return found


def _all() -> tuple[dict[str, list[str]], dict[str, list[str]], dict[str, list[str]]]:
    from docs.generator.__main__ import REFERENCE  # noqa: PLC0415 - which imports this module

    document = yaml.load((REFERENCE / "openapi.yaml").read_text(encoding="utf-8"), yaml.CSafeLoader)
    return console_pages(), command_verbs(), rest_verbs(document)


def unplaced() -> list[str]:
    """Pages, commands and paths that no thing names, and names that lead nowhere."""
    missing = []
    for index, found in enumerate(_all(), 1):
        kind = ManagedResource._fields[index]
        named = [place for thing in THINGS if not isinstance(thing[index], str) for place in thing[index]]
        missing += [f"{kind}: {name}" for name in found if not any(fnmatchcase(name, place) for place in named)]
        missing += [f"{kind}: {place} is gone" for place in named if not fnmatch.filter(found, place)]
    return missing


def interfaces_page() -> str:
    console, commands, rest = _all()
    titles = {
        each.url_name.removeprefix("control_").removeprefix("metadata_").removesuffix("_changelist"): (
            each.title if each.title == entry.title else f"{entry.title} > {each.title}"
        )
        for entry in ADMIN_MENU
        for each in entry.pages
    } | {"objects": "Buckets > a bucket's name"}
    rows = [
        (thing.name, _cell(thing.console, console, titles), _cell(thing.commands, commands), _cell(thing.rest, rest))
        for thing in THINGS
    ]
    return page(
        "Console, commands, REST",
        "This table shows what you can manage in the web console, on the command line and through the REST API. Each "
        "cell names a console page, command or REST resource, followed by its actions. A cell that starts with a "
        "dash has no dedicated page, command or resource, and gives an alternative or the reason instead.\n\nMost "
        "administration commands have the form `anvil admin NOUN VERB`, such as `anvil admin buckets list`. The "
        "[command reference](commands.md) gives the exact syntax. REST paths are relative to "
        "[`/api/v1/`](openapi.yaml).",
        table(("feature", "console", "command", "REST"), rows),
    )


def _cell(places: Places | str, found: Mapping[str, list[str]], titles: Mapping[str, str] | None = None) -> str:
    """`titles`: of what is called otherwise by people; what has none is a part of another."""
    if isinstance(places, str):
        return f"- {places}"
    parts = []
    for name in (name for place in places for name in fnmatch.filter(found, place)):
        title = code(name) if titles is None else titles.get(name, "")
        if title:
            verbs = ", ".join(dict.fromkeys(found[name]))
            parts.append(f"{title}: {verbs}" if verbs else title)
    return "; ".join(parts) or ", ".join(places).replace("_", " ").capitalize()
