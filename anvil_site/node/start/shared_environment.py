"""Decides which variables without a prefix `anvil server` reads, since it may share an application's environment.

An option's plain name counts only if no other program is likely to use it, or if something shows that it is meant for
this node: a related setting that only Anvil has, or the record of a deployment that was already using it.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from anvil_site.configuration.option_definition import Option
from anvil_site.configuration.option_sources import RENAMED, is_option_set, option_sources
from anvil_site.configuration.options import OPTIONS
from anvil_site.configuration.resources import usable_resources
from anvil_site.node.processes.environment import (
    LIBRARY_VARIABLES,
    PREFIX,
    RETAINED_VARIABLE,
    apply_prefixed_variables,
)

_DISTINCTIVE: Final = re.compile(
    r"(EMBEDDED_DATABASE|STORAGE_CLASS|METADATA_SNAPSHOT|SCRUB|REPAIR|JOURNAL|DRAIN|SIGN_IN)_\w+"
    r"|(PACK_AFTER|DELETE_GRACE|RECOVERY_WINDOW|ABANDONED_UPLOAD|COMPLETED_UPLOAD|LIFECYCLE_DAY|ACCESS_LOG_ROLL"
    r"|SWEEP_INTERVAL|ORPHAN_GRACE|STALL_TIMEOUT)_SECONDS"
    r"|IMPORT_MINIO|DEFAULT_BUCKETS|APPLY_FILE|(OPERATOR|ACCOUNTLESS)_TENANT|PROMETHEUS_AUTH_TYPE|LDAP_STS_ROLES"
    r"|COMPRESS_(OBJECTS|SSE_S3)|ARCHIVES_NEED_RESTORE|(INLINE_OBJECT|SEGMENT)_BYTES|MIN_PROFILE"
    r"|TRANSFER_MEMORY|MIN_TRANSFER_RATE|MAX_WATCHES|NATIVE_READS|LEASE_LOCK_MODE|LIST_USABLE_BUCKETS"
    r"|PROXY_TLS_VERSION|ALLOW_EMPTY_DATABASE|ENABLE_MDNS"
)
"""The options that need no prefix. None of them is a secret or an address."""
_FAMILIES: Final = (
    (("ANVIL_VAULT_AUTH",), ("VAULT_",), ("ANVIL_VAULT_ADDR",)),
    (("SIGN_IN_ROLES", "LDAP_STS_ROLES"), ("OIDC_", "LDAP_"), ("MINIO_IDENTITY_", "ANVIL_OIDC_", "ANVIL_LDAP_")),
)
"""Options that only Anvil has, the plain names that they depend on, and the prefixed names that replace those."""
_OWN_DATABASES: Final = ("GLOBAL_DATABASE_URL", "REGIONAL_DATABASE_URL", "ANVIL_SECRET_ENCRYPTION_KEY")
_PLAIN: Final = {
    name: option
    for option in OPTIONS
    for name in (*option.names, *(old for old, new in RENAMED.items() if new in option.names))
    if not name.startswith((PREFIX, "MINIO_")) and option.variable != "STORAGE_PATH"  # Any directory overrides it.
}


@dataclass(frozen=True, slots=True)
class SharedEnvironment:
    variables: dict[str, str]
    """The environment without the application's variables, and with the prefixes removed."""
    ignored: dict[str, str]
    warnings: list[str]


def names_in_use(environ: Mapping[str, str], recorded_sources: Mapping[str, str]) -> list[str]:
    """Return the plain names that configured a node whose last start read all of them, given its record."""
    sources = option_sources(environ)
    used = {variable for variable, source in recorded_sources.items() if sources.get(variable) == source}
    return [name for name in environ if LIBRARY_VARIABLES.fullmatch(name) or _variable(name) in used]


def separate_environment(environ: Mapping[str, str], in_use: Collection[str] = ()) -> SharedEnvironment:
    """Remove the variables that may belong to an application, except those `in_use`."""
    if not is_option_set("GLOBAL_DATABASE_URL", _prefixed_only(environ)) and all(
        is_option_set(variable, environ) for variable in _OWN_DATABASES
    ):
        in_use = environ  # A new node of an existing deployment has no record, and must not start a second one.
    families = tuple(
        family
        for signs, names, replacements in _FAMILIES
        if any(environ.get(sign) or environ.get(PREFIX + sign) for sign in signs)
        and not any(name.startswith(replacements) for name in environ)
        for family in names
    )
    ignored: list[str] = []
    retained: list[str] = []
    warnings = []
    for name, text in sorted(environ.items()):
        option = _PLAIN.get(name)
        if option is None and not LIBRARY_VARIABLES.fullmatch(name):
            continue
        if not text.strip() or PREFIX + name in environ:
            ignored.append(name)
        elif option is not None and _DISTINCTIVE.fullmatch(name) and name not in in_use:
            if problem := _problem(option, name, text):
                ignored.append(name)
                warnings.append(f"{name} is ignored: {text!r} {problem}.")
        elif not (_DISTINCTIVE.fullmatch(name) or name.startswith(families) or _is_harmless(name, text, environ)):
            (retained if name in in_use else ignored).append(name)
    variables = {name: text for name, text in environ.items() if name not in ignored}
    apply_prefixed_variables(variables)
    unused = [name for name in ignored if environ[name].strip() and not _DISTINCTIVE.fullmatch(name)]
    warnings += _advice([name for name in unused if PREFIX + name not in environ], retained)
    variables[RETAINED_VARIABLE] = ",".join(retained)
    return SharedEnvironment(variables, {name: environ[name] for name in ignored}, warnings)


def _variable(name: str) -> str:
    return _PLAIN[name].variable if name in _PLAIN else ""


def _prefixed_only(environ: Mapping[str, str]) -> dict[str, str]:
    variables = {name: text for name, text in environ.items() if name.startswith(PREFIX)}
    apply_prefixed_variables(variables)
    return variables


def _problem(option: Option, name: str, text: str) -> str:
    try:
        if name in option.variables:
            option.kind.parse(text.strip())
    except ValueError as error:
        return str(error)
    return ""


def _is_harmless(name: str, text: str, environ: Mapping[str, str]) -> bool:
    """Return whether a value suits the node even if it is an application's. MinIO reads SSL_CERT_* too."""
    if name == "WORKERS":
        most = usable_resources(environ).workers(has_embedded_database=False)
        return text.strip() in map(str, range(1, most + 1))
    if name == "SSL_CERT_DIR":
        return any(Path(path).is_dir() for path in text.split(":") if os.access(path, os.R_OK))
    return name == "SSL_CERT_FILE" and os.access(text, os.R_OK)


def _advice(ignored: list[str], retained: list[str]) -> list[str]:
    advice = []
    if ignored:
        advice.append(
            f"Ignoring variables that may belong to an application: {', '.join(ignored)}. If one is meant for this "
            f"node, add the prefix {PREFIX}, as in {PREFIX}{ignored[0]}."
        )
    if retained:
        advice.append(
            f"Still reading variables that may belong to an application: {', '.join(retained)}. Add the prefix "
            f"{PREFIX} to those that are meant for this node, as in {PREFIX}{retained[0]}, and start it once without "
            "the others."
        )
    return advice
