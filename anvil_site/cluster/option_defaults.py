"""Derives a member's options from its membership record. Flags, the environment and ENV_FILE take precedence."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from anvil_durability.cluster.addresses import cluster_address
from anvil_durability.cluster.membership import MembershipRecord
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import format_option_value, is_option_set, load_options
from anvil_site.configuration.options import OPTIONS, Options
from dataplane.contracts.storage import ErasureProfile

CLUSTER_MIN_PROFILE = ErasureProfile(1, 1)
_NOT_REMEMBERED = ("STORAGE_PATH", "CLUSTER_LISTEN_ADDR", "ALLOW_EMPTY_DATABASE")


@dataclasses.dataclass(frozen=True, slots=True)
class MemberConfiguration:
    record: MembershipRecord
    shared: Mapping[str, str | None]
    """The content of `secrets.json`, in which None marks an option that the operator must set."""


def member_variables(member: MemberConfiguration, environ: Mapping[str, str]) -> dict[str, str]:
    """Return the variables to add to a member's environment. Raises `InvalidOptions` on a conflict."""
    record = member.record
    defaults = {
        "CLUSTER_LISTEN_ADDR": str(cluster_address(record.listen_host, record.node.port)),
        "PUBLIC_CLUSTER_ADDRS": str(cluster_address(record.node.address, record.node.port)),
        "ENABLE_MDNS": "false",
        **({"MIN_PROFILE": str(CLUSTER_MIN_PROFILE)} if record.member_count > 1 else {}),
        **{variable: text for variable, text in member.shared.items() if text is not None},
    }
    added = _unset({name: text for name, text in record.options.items() if name == "ENV_FILE"}, environ)
    added |= _unset(record.options, {**environ, **added})
    added |= _unset(defaults, {**environ, **added})
    complete = {**environ, **added}
    problems = [
        f"{variable} is missing: it was set when this node entered its cluster, and is not stored on the drives"
        for variable, text in member.shared.items()
        if text is None and not is_option_set(variable, complete)
    ]
    if (port := load_options(complete).cluster_listen.port) != record.node.port:
        problems.append(f"CLUSTER_LISTEN_ADDR: has the port {port}, but this member's port is {record.node.port}")
    if problems:
        raise InvalidOptions(problems)
    return added


def seed_variables(record: MembershipRecord, environ: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that make the database members the gossip seeds. They require the database URLs."""
    seeds = [cluster_address(each.address, each.port) for each in record.database_members if each != record.node]
    defaults = {"BOOTSTRAP_ADDRS": ",".join(map(str, seeds)), "INIT_CLUSTER": format_option_value(record.is_founder)}
    return _unset(defaults, environ) if seeds else {}


def remembered_flags(
    flags: Mapping[str, Any], options: Options, earlier: Mapping[str, str] | None = None
) -> dict[str, str]:
    """Return the flags that later starts inherit, as variables. An empty flag removes its `earlier` value.

    For a secret, only the flag that names its file is remembered.
    """
    remembered = dict(earlier or {})
    for option in (each for each in OPTIONS if each.variable not in _NOT_REMEMBERED):
        suffix = "_FILE" if option.secret else ""
        text = flags.get(option.name + suffix.lower())
        if text and (option.secret or option.kind.name == "path"):
            text = str(Path(text).expanduser().absolute())
        elif text and option.name == "embedded_database_mirrors":
            text = format_option_value(options.embedded_database_mirrors)
        if text is not None:
            remembered[option.variable + suffix] = text
    return {variable: text for variable, text in remembered.items() if text}


def _unset(defaults: Mapping[str, str], environ: Mapping[str, str]) -> dict[str, str]:
    """Return the defaults of the options that have no value. Options that this version does not know are skipped."""
    variables = {f"{option.variable}{suffix}": option.variable for suffix in ("_FILE", "") for option in OPTIONS}
    return {
        name: text
        for name, text in defaults.items()
        if name in variables and not is_option_set(variables[name], environ)
    }
