"""Detects options that are set but have no effect, so that the operator can be warned."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from anvil_site.configuration.options import Options


def ignored_option_warnings(environ: Mapping[str, str], options: Options, *, embedded: bool) -> list[str]:
    """Return a warning with advice for each ignored option. Values are omitted because they may contain passwords."""
    found = []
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
