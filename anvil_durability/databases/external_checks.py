"""Checks that the external databases are reachable, distinct, writable and durable."""

from __future__ import annotations

import logging
from collections.abc import Mapping
from dataclasses import dataclass

import psycopg
from psycopg.conninfo import conninfo_to_dict

from anvil_durability.databases.db_router import URL_VARIABLES
from dataplane.metadata.database.failover_connection import FailoverConnection
from dataplane.metadata.database.replication_mode import ASYNCHRONOUS_ADVICE, IS_ASYNCHRONOUS
from dataplane.metadata.database.session_settings import MINIMUM_SERVER_VERSION, REQUIRED

logger = logging.getLogger("anvil_durability.databases.external_checks")

_SETTINGS = (
    "synchronous_commit",
    "fsync",
    "full_page_writes",
    "default_transaction_read_only",
    "server_encoding",
    "server_version_num",
)
# The server's start time and the database name identify a database regardless of its address.
_QUERY = f"""
    SELECT pg_backend_pid(), concat(pg_postmaster_start_time(), ' ', current_database()), pg_is_in_recovery(),
        current_schema(), to_regclass('django_migrations') IS NOT NULL, {IS_ASYNCHRONOUS},
        (SELECT json_object_agg(name, current_setting(name)) FROM unnest(%s::text[]) AS s (name))
    """  # noqa: S608 - built from constants
_POOLER_SETTINGS = {name: REQUIRED[name] for name in ("default_transaction_isolation", "standard_conforming_strings")}
"""Settings that must already be correct behind a pooler, as they cannot be set per statement or in a shared session."""


class UnsuitableDatabase(Exception):
    """A database is unsuitable. The message names the option and the remedy, and never includes the password."""


@dataclass(frozen=True, slots=True)
class _DatabaseInfo:
    database: str
    """An identifier of the database that does not depend on the address used to reach it."""
    pooled: bool
    in_recovery: bool
    schema: str | None
    in_use: bool
    """Whether a node has used the database before."""
    has_lagging_standby: bool
    """Whether the URL lists several servers, and commits do not wait for a standby that follows."""
    settings: Mapping[str, str]


def check_external_databases(urls: Mapping[str, str]) -> None:
    """Check each database in `urls`, which is keyed by alias, and raise `UnsuitableDatabase` if one is unsuitable.

    Settings that the administrator may know to be safe, as on a test server or a file system without torn pages, only
    cause a warning.
    """
    variables: dict[str, str] = {}
    for alias, url in urls.items():
        variable = URL_VARIABLES[alias]
        found = _inspect(variable, url)
        if other := variables.get(found.database):
            raise UnsuitableDatabase(f"{other} and {variable} name the same database; give each one of its own.")
        variables[found.database] = variable
        if problem := _problem(found):
            raise UnsuitableDatabase(f"{variable}: {problem}")
        if found.settings["server_encoding"] != "UTF8":
            logger.warning(
                "Database encoding is not UTF8: some object keys cannot be stored. Dump the database and restore it "
                "into one with the encoding UTF8",
                extra={"database": alias, "encoding": found.settings["server_encoding"]},
            )
        if problem := _version_problem(found):
            logger.warning("Database server is too old", extra={"database": alias, "reason": problem})
        if found.has_lagging_standby:
            logger.error("The database's %s", ASYNCHRONOUS_ADVICE, extra={"database": alias})
        for name in ("fsync", "full_page_writes"):
            if found.settings[name] == "off":
                logger.warning(
                    "Database server can lose acknowledged writes when its host crashes",
                    extra={"database": alias, "setting": name, "value": "off"},
                )


def _problem(found: _DatabaseInfo) -> str:
    """Describe a problem that session settings cannot fix, or return "" if there is none."""
    settings = found.settings
    if found.in_recovery:
        return (
            "the server is a read-only standby. Name the primary, or both: "
            "postgresql://user@db1,db2/name?target_session_attrs=read-write."
        )
    if settings["default_transaction_read_only"] == "on":
        return (
            "the database has default_transaction_read_only = on. Some providers set it while a disk is almost full: "
            "free space, or set it to off (ALTER ROLE ... SET default_transaction_read_only = off)."
        )
    if settings["synchronous_commit"] == "off":
        return (
            "the database has synchronous_commit = off: a crash could lose acknowledged writes. Set it to on for the "
            "node's role or database (ALTER ROLE ... SET synchronous_commit = on)."
        )
    # A database in use has this state whenever Patroni's standby catches up. The status reports it.
    if found.has_lagging_standby and not found.in_use:
        return ASYNCHRONOUS_ADVICE
    if settings["server_encoding"] != "UTF8" and not found.in_use:
        return (
            f"the database has the encoding {settings['server_encoding']}, which cannot store every object key. "
            "Create one with CREATE DATABASE ... ENCODING 'UTF8' TEMPLATE template0."
        )
    if not found.in_use and (problem := _version_problem(found)):
        return problem
    if found.schema is None:
        return (
            "no schema of its search_path exists. Create the schema, or set the path (ALTER ROLE ... SET search_path "
            "= public)."
        )
    for name, value in _POOLER_SETTINGS.items():
        if found.pooled and settings[name] != value:
            return (
                f"the database has {name} = {settings[name]}, which a node cannot change behind a connection pooler. "
                f"Set it for the role or the database (ALTER ROLE ... SET {name} = '{value}')."
            )
    return ""


def _version_problem(found: _DatabaseInfo) -> str:
    version = int(found.settings["server_version_num"])
    if version >= MINIMUM_SERVER_VERSION:
        return ""
    return f"the server runs PostgreSQL {version // 10000}. Use version {MINIMUM_SERVER_VERSION // 10000} or newer."


def _inspect(variable: str, url: str) -> _DatabaseInfo:
    try:
        with FailoverConnection.connect(url, autocommit=True, prepare_threshold=None) as connection:
            row = connection.execute(_QUERY, [[*_SETTINGS, *_POOLER_SETTINGS]]).fetchone()
            reported_pid = connection.info.backend_pid
    except psycopg.OperationalError as error:
        reason = " ".join(str(error).split())
        raise UnsuitableDatabase(f"{variable}: the database is unreachable: {reason}") from error
    assert row is not None
    pid, database, in_recovery, schema, in_use, is_asynchronous, settings = row
    can_fail_over = "," in str(conninfo_to_dict(url).get("host", ""))
    if pid != reported_pid:
        logger.info(
            "Database is behind a connection pooler: prepared statements are off, which lowers throughput",
            extra={"option": variable},
        )
    return _DatabaseInfo(
        database, pid != reported_pid, in_recovery, schema, in_use, can_fail_over and is_asynchronous, settings
    )
