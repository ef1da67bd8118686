"""Converts libpq connection URLs to Django database settings.

django-environ misreads lists of servers, IPv6 addresses in them, socket directories and a `+` in a database's name.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final, NamedTuple
from urllib.parse import parse_qsl, unquote

ORM_POOL_SIZE = 10
"""The full size of Django's pool for each database, which covers the directory's threads and the console."""
POOL_VARIABLE = "DJANGO_DATABASE_POOL_SIZE"
"""The variable that enables Django's connection pool.

Console processes set it because their threads are short-lived; commands need no pool.
"""

READ_ONLY_VARIABLE = "DJANGO_READS_ONLY"
"""The variable that read-only commands set to start faster, by loading only the apps with Anvil's tables."""

ENGINE: Final = "anvil_durability.databases.backend"
SCHEMES = ("postgresql", "postgres")
_URL: Final = re.compile(r"(?:([a-z][a-z0-9+.-]*)://)?([^/?]*)/?([^?]*)\??(.*)", re.IGNORECASE | re.DOTALL)


class _Parts(NamedTuple):
    scheme: str
    netloc: str
    name: str
    query: str


class DatabaseUrlError(ValueError):
    """A PostgreSQL URL is invalid. The message omits the URL because it may contain a password."""


def django_database(url: str, *, pool_size: int = 0) -> dict[str, Any]:
    """Return Django's database settings for `postgresql://user:password@host:port/name?option=value`.

    Unix sockets (`?host=/socket/directory`) and multiple servers (`host1:port1,host2:port2`) are supported.

    A positive `pool_size` enables a psycopg pool. Under ASGI each request may run in a different thread, so persistent
    per-thread connections would exhaust the server.
    """
    parts = _split(to_writable(url))
    if parts.scheme not in SCHEMES:
        raise DatabaseUrlError("does not start with postgresql://; Anvil runs on PostgreSQL only")
    account, _, servers = parts.netloc.rpartition("@")
    user, _, password = account.partition(":")
    hosts, ports = _hosts_and_ports(servers)
    options: dict[str, Any] = dict(parse_qsl(parts.query, keep_blank_values=True))
    host = options.pop("host", "") or hosts
    name = unquote(parts.name.lstrip("/")) or options.pop("dbname", "")
    if not name:
        raise DatabaseUrlError("names no database: postgresql://user:password@host:port/NAME")
    if pool_size > 0:
        options = _with_pool_options(options, pool_size)
    return {
        "ENGINE": ENGINE,
        "NAME": name,
        "USER": unquote(user) or options.pop("user", ""),
        "PASSWORD": unquote(password) or options.pop("password", ""),
        "HOST": host,
        "PORT": ports or options.pop("port", ""),
        "CONN_MAX_AGE": 0,
        "CONN_HEALTH_CHECKS": False,
        "OPTIONS": options,
    }


def to_writable(url: str) -> str:
    """Make a multi-host URL select the writable server, unless it already sets `target_session_attrs`."""
    parts = _split(url)
    given = dict(parse_qsl(parts.query, keep_blank_values=True))
    several = "," in parts.netloc.rpartition("@")[2] or "," in given.get("host", "")
    if not several or "target_session_attrs" in given:
        return url
    return url + ("&" if parts.query else "?") + "target_session_attrs=read-write"


def _split(url: str) -> _Parts:
    """Split a URL into its parts. `urlsplit` cannot be used, as it rejects a host list with an IPv6 address."""
    found = _URL.fullmatch(url.strip())
    assert found is not None, "every text matches"
    scheme, netloc, name, query = found.groups(default="")
    return _Parts(scheme.lower(), netloc, name, query)


def _hosts_and_ports(servers: str) -> tuple[str, str]:
    """Split a server list into the comma-separated host and port lists that libpq expects."""
    hosts, ports = [], []
    for server in servers.split(","):
        host, colon, port = server.rpartition(":") if not server.endswith("]") else (server, "", "")
        if not colon:
            host, port = server, ""
        if port and not (port.isascii() and port.isdigit() and 0 < int(port) < 65536):
            raise DatabaseUrlError("has a port that is not a number from 1 to 65535")
        hosts.append(unquote(host.removeprefix("[").removesuffix("]")))
        ports.append(port)
    return ",".join(hosts), ",".join(ports) if any(ports) else ""


def _with_pool_options(options: dict[str, Any], pool_size: int) -> dict[str, Any]:
    """Add pool and timeout options, so that request threads do not block on an unavailable server."""
    # Import lazily, because child processes load this module before large imports are allowed.
    from dataplane.metadata.database.timeout_connection import (  # noqa: PLC0415
        MAX_IDLE_SECONDS,
        RECONNECT_SECONDS,
        SERVER_OPTIONS,
        PoolWaitPolicy,
        TimeoutConnection,
    )

    wait_policy = PoolWaitPolicy()
    pool = {
        "min_size": 1,
        "max_size": pool_size,
        "max_idle": MAX_IDLE_SECONDS,
        "timeout": 10.0,
        "reconnect_timeout": RECONNECT_SECONDS,
        "reconnect_failed": wait_policy.on_reconnect_failed,
        "check": wait_policy.restore_timeout,  # With `reset`, another thread would have to return each connection.
        "connection_class": TimeoutConnection,
    }
    return {**SERVER_OPTIONS, **options, "pool": pool}


def configure_django_databases(urls: Mapping[str, str]) -> None:
    """Reconfigure Django's connections in a process that set up Django before the database URLs were known."""
    from django.db import connections  # noqa: PLC0415

    connections.close_all()
    for alias, url in urls.items():
        connections.settings[alias].update(django_database(url))
