"""Detects options that are set but have no effect, so that the operator can be warned."""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from anvil.s3.path_ranges import PATH_RANGE
from anvil_site.configuration.minio_variables import OFF, SERVER_MODE_VARIABLE, Handling, find_variable
from anvil_site.configuration.option_sources import option_file_warnings, option_text
from anvil_site.configuration.option_suggestions import suggest_option
from anvil_site.configuration.options import OPTIONS, Options
from anvil_site.tls.directory import TlsFileError, read_authorities

_NOT_REPORTED: Final = re.compile(r"MINIO_(NOTIFY_\w+|(\w+_)?(SERVICE_(HOST|PORT\w*)|PORT(_\d+_TCP\w*)?))")
"""Event targets, which have warnings of their own, and the variables that Kubernetes sets for a service `minio`."""


def ignored_option_warnings(environ: Mapping[str, str], options: Options, *, embedded: bool) -> list[str]:
    """Return a warning with advice for each ignored option. Values are omitted because they may contain passwords."""
    found = option_file_warnings(environ)
    found += [
        f"The range in STORAGE_PATH is not expanded, because a directory is literally named {path}. It is one store. "
        "To use the other drives as well, add them to STORAGE_PATH one by one"
        for path in options.storage_paths
        if PATH_RANGE.search(str(path))
    ]
    found += [
        f"{name} is ignored: the data directories are set by STORAGE_PATH"
        for name in ("STORAGE_PATHS", "storage_path")
        if environ.get(name)
    ]
    if environ.get("ENCRYPT_IN_CHUNKS"):  # In ENV_FILE, it is reported as an unknown name.
        found.append("ENCRYPT_IN_CHUNKS is ignored: large objects are always encrypted in chunks. Remove it")
    found += minio_warnings(environ, options)
    if options.tls_directory is not None:
        with suppress(TlsFileError):  # An unreadable directory stops the start with its own message.
            read_authorities(options.tls_directory, skipped=found)
    if bool(options.root_user) != bool(options.root_password):
        found.append("ROOT_USER and ROOT_PASSWORD are ignored, because only one of them is set. Set both")
    has_roles = options.sign_in_roles or options.ldap_sts_roles
    if not has_roles and any(option_text(name, environ) for name in ("OIDC_ISSUER", "LDAP_URL")):
        found.append("The MINIO_IDENTITY settings are ignored until SIGN_IN_ROLES gives the provider's groups a role")
    if environ.get("DATABASE_URL") and SERVER_MODE_VARIABLE not in environ:  # There, it is an application's.
        used = "runs its own PostgreSQL" if embedded else "uses the databases of its own options"
        found.append(
            f"DATABASE_URL is ignored: this node {used}. A node has two databases; set GLOBAL_DATABASE_URL and "
            "REGIONAL_DATABASE_URL"
        )
    return found


def minio_warnings(environ: Mapping[str, str], options: Options, *, only_protections: bool = False) -> list[str]:
    """Return a warning with Anvil's equivalent for each of MinIO's variables that has no effect."""
    applied = {alias for option in OPTIONS for alias in option.aliases} | _applied_switches(options)
    found = []
    for name in sorted(name for name, value in environ.items() if name.startswith("MINIO_") and value.strip()):
        row = find_variable(name)
        if name.removesuffix("_FILE") in applied or _NOT_REPORTED.fullmatch(name):
            continue
        if row is None:  # An unknown variable may be a protection too.
            found.append(f"{name} is ignored. `anvil config` lists the options.")
        elif environ[name].strip().lower() in row.accepted or (only_protections and not row.protects):
            continue
        elif row.handling in (Handling.IGNORED, Handling.SIGN_IN):
            found.append(f"{name} is ignored{', so its protection does not apply' if row.protects else ''}. {row.note}")
        elif SERVER_MODE_VARIABLE not in environ:
            found.append(f"{name} is ignored: only `anvil server` reads it. {suggest_option(name, ())}".rstrip())
    return found


def unenforced_protections(environ: Mapping[str, str]) -> list[str]:
    """Return an error with advice for each protection that MinIO's variables turn on and that Anvil cannot enforce."""
    given = {name: value.strip().lower() for name, value in environ.items() if value.strip()}
    disabled = [name.partition("_ENABLE")[::2] for name, value in given.items() if "_ENABLE" in name and value in OFF]
    found = []
    for name, value in sorted(given.items()):
        row = find_variable(name)
        if row is None or row.handling is not Handling.IGNORED or not row.protects or value in row.accepted:
            continue
        is_disabled = any(name.startswith(f"{kind}_") and name.endswith(target) for kind, target in disabled)
        if not (name.endswith("_COMMENT") or (value in OFF if "_ENABLE" in name else is_disabled)):
            found.append(f"{name}: Anvil cannot enforce this protection. {row.note} Then remove the variable")
    return found


def _applied_switches(options: Options) -> set[str]:
    """Return the switches of MinIO's identity providers whose non-default value agrees with the options."""
    is_plain = all(url.startswith("ldap://") for url in options.ldap_urls)
    agrees = {
        "OPENID_ENABLE": options.oidc_issuer is None,
        "LDAP_ENABLE": not options.ldap_urls,
        "LDAP_SERVER_STARTTLS": is_plain and options.ldap_tls_required,
        "LDAP_SERVER_INSECURE": is_plain and not options.ldap_tls_required,
    }
    return {f"MINIO_IDENTITY_{name}" for name, is_applied in agrees.items() if is_applied}
