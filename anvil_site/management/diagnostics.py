"""Collects diagnostic information about a node, without secrets or object keys.

Each item is collected independently. If one fails, its error message takes its place.
"""

from __future__ import annotations

import json
import os
import platform
import re
import urllib.error
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

from django.db import close_old_connections, connections

from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_site import __version__
from anvil_site.configuration.option_sources import load_options
from anvil_site.configuration.options import OPTIONS
from anvil_site.management.local_node import local_url, open_without_proxy
from anvil_site.management.option_rows import option_row
from anvil_site.management.redaction import redact_log_line, redact_text
from anvil_site.observability.logs import redact_secrets
from control.management.cluster_rows import cluster_document
from control.services import cluster_status

LOG_BYTES: Final = 16 << 20
"""The maximum number of bytes to include from the end of the log."""
_TIMEOUT_SECONDS: Final = 10.0
_LITERAL: Final = re.compile(r"'(?:[^']|'')*'?")
"""The pattern of an SQL string literal. The closing quote is optional, as PostgreSQL truncates long queries."""
_SETTINGS: Final = """
    SELECT json_object_agg(name, setting) FROM pg_settings
    WHERE source <> 'default' AND name !~ 'conninfo|command|_file|directory|ssl'
    """
_TABLES: Final = """
    SELECT json_agg(t) FROM (
        SELECT relname AS table, n_live_tup AS rows, n_dead_tup AS dead_rows, pg_total_relation_size(relid) AS bytes,
            last_autovacuum, last_autoanalyze
        FROM pg_stat_user_tables ORDER BY pg_total_relation_size(relid) DESC LIMIT 50
    ) t
    """
_ACTIVITY: Final = """
    SELECT json_agg(a) FROM (
        SELECT application_name, state, wait_event_type, wait_event, now() - xact_start AS transaction_for, query
        FROM pg_stat_activity WHERE datname = current_database() ORDER BY xact_start LIMIT 200
    ) a
    """
_TASKS: Final = """
    SELECT json_agg(t) FROM (
        SELECT kind, dead, count(*) AS tasks, min(due) AS oldest, max(attempts) AS most_attempts,
            min(last_error) AS error
        FROM task GROUP BY kind, dead
    ) t
    """
_LEASES: Final = "SELECT json_agg(l) FROM (SELECT name, holder, token, expires FROM lease ORDER BY name) l"


def collect_diagnostics(log: Path | None) -> Iterator[tuple[str, bytes]]:
    """Yield the name and content of each file in the debug bundle."""
    collectors: dict[str, Callable[[], object]] = {
        "about.json": _system_info,
        "options.json": _options,
        "health.json": lambda: json.loads(_fetch("/health")),
        "metrics.txt": lambda: _fetch("/metrics"),
        "cluster.json": lambda: cluster_document(cluster_status.status()),
        "global-database.json": lambda: _database(GLOBAL_ALIAS),
        "regional-database.json": lambda: _database(REGIONAL_ALIAS, tasks=_TASKS, leases=_LEASES),
    }
    if log is not None:
        collectors["log.txt"] = lambda: _log_tail(log)
    for name, gather in collectors.items():
        try:
            found = gather()
        except Exception as error:  # The failure may be the very problem under investigation.
            found = f"{type(error).__name__}: {error}"
        finally:
            close_old_connections()
        text = found if isinstance(found, str) else json.dumps(found, indent=1, default=str, ensure_ascii=False)
        yield name, redact_secrets(text).encode(errors="replace")


def _system_info() -> dict[str, Any]:
    options = load_options(os.environ)
    drives = {}
    for path in options.storage_paths:
        space = os.statvfs(path)
        drives[str(path)] = {"bytes": space.f_blocks * space.f_frsize, "free_bytes": space.f_bavail * space.f_frsize}
    return {
        "time": datetime.now(UTC),
        "version": __version__,
        "python": platform.python_version(),
        "system": platform.platform(),
        "processors": os.cpu_count(),
        "load": os.getloadavg(),
        "memory": Path("/proc/meminfo").read_text(encoding="ascii").splitlines()[:3],
        "drives": drives,
    }


def _options() -> dict[str, str]:
    options = load_options(os.environ)
    return {row["option"]: row["value"] for row in (option_row(option, options) for option in OPTIONS)}


def _fetch(path: str) -> str:
    try:
        with open_without_proxy(f"{local_url()}{path}", _TIMEOUT_SECONDS, verify=False) as reply:
            return str(reply.read().decode())
    except urllib.error.HTTPError as error:  # The response body explains why the node is not ready.
        with error:
            return error.read().decode()


def _database(alias: str, **extra_queries: str) -> dict[str, Any]:
    queries = {"settings": _SETTINGS, "tables": _TABLES, "activity": _ACTIVITY, **extra_queries}
    found: dict[str, Any] = {}
    with connections[alias].cursor() as cursor:
        cursor.execute("SELECT version()")
        found["version"] = cursor.fetchone()[0]
        for name, query in queries.items():
            cursor.execute(query)
            found[name] = cursor.fetchone()[0]
    found = {
        name: json.loads(value) if isinstance(value, str) and name in queries else value
        for name, value in found.items()
    }
    for session in found["activity"] or ():
        session["query"] = _LITERAL.sub("'...'", session["query"])  # Literals may contain names and hashes.
    for task in found.get("tasks") or ():
        task["error"] = task["error"] and redact_text(task["error"])
    return found


def _log_tail(log: Path) -> str:
    with log.open("rb") as file:
        cut = file.seek(max(0, log.stat().st_size - LOG_BYTES)) > 0
        text = file.read(LOG_BYTES).decode(errors="replace")
    store_paths = [str(path) for path in load_options(os.environ).storage_paths]
    lines = text.split("\n")[cut:]  # The first line is incomplete if the log was truncated.
    return "\n".join(redact_log_line(line, store_paths) for line in lines)
