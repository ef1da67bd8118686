"""Detects options that are set but have no effect, so that the operator can be warned."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from anvil.s3.path_ranges import PATH_RANGE
from anvil_site.configuration.option_sources import option_file_warnings, option_text

if TYPE_CHECKING:
    from anvil_site.configuration.options import Options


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
        for name in ("MINIO_VOLUMES", "STORAGE_PATHS", "storage_path")
        if environ.get(name)
    ]
    has_roles = options.sign_in_roles or options.ldap_sts_roles
    if not has_roles and any(option_text(name, environ) for name in ("OIDC_ISSUER", "LDAP_URL")):
        found.append("The MINIO_IDENTITY settings are ignored until SIGN_IN_ROLES gives the provider's groups a role")
    if environ.get("DATABASE_URL"):
        used = "runs its own PostgreSQL" if embedded else "uses the databases of its own options"
        found.append(
            f"DATABASE_URL is ignored: this node {used}. A node has two databases; set GLOBAL_DATABASE_URL and "
            "REGIONAL_DATABASE_URL"
        )
    if options.global_database_replica_url is not None:
        found.append(
            "GLOBAL_DATABASE_REPLICA_URL has no effect: workers keep what they read of this database in memory. Remove "
            "it. For failover, name the replica as a second host of GLOBAL_DATABASE_URL"
        )
    return found
