"""The operations that mirrors need on the embedded server: WAL positions, replication slots, backups and checks."""

from __future__ import annotations

import re
import signal
from collections.abc import Collection, Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg
from psycopg import sql

from anvil_durability.databases.mirrors.directory import BaseBackup, MirrorDirectory
from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE, SERVER_DIRECTORY, EmbeddedPostgres
from anvil_durability.databases.programs import PostgresProgram, ProgramFailed
from anvil_durability.databases.truncated_tables import find_truncation
from anvil_durability.durable_files import write_private

SLOT_PREFIX = "anvil_mirror_"
_CONFIGURATION_FILE = "mirrors.conf"
_DAMAGE = re.compile(
    r"invalid page in block|checksum verification fail|incorrect checksum|could not (read|open) (file|block)"
    r"|Input/output error"
)
_NO_DAMAGE = re.compile(r"Too many open files|Permission denied|Cannot allocate memory|No space left")
_MISSING_CATALOG = re.compile(r'"(base|global|pg_xact|pg_multixact)/[^"]+"(: No such file| is missing|: read only \d)')
_PROGRESS = """
    SELECT (pg_current_wal_flush_lsn() - '0/0')::bigint,
        (SELECT coalesce(sum(checksum_failures), 0)::bigint FROM pg_stat_database),
        (SELECT coalesce(json_agg(json_build_array(
            slot_name, flush_lsn - '0/0', sync_state = 'sync', wal_status = 'lost')), '[]')
         FROM pg_replication_slots LEFT JOIN pg_stat_replication ON pid = active_pid
         WHERE starts_with(slot_name, %s))
    """
_MISSING_FILES = """
    SELECT path FROM pg_class, pg_relation_filepath(oid) AS path
    WHERE relpersistence = 'p' AND path IS NOT NULL AND (pg_stat_file(path, true)).size IS NULL
    """


class PrimaryDamaged(Exception):
    """Files of the running database are corrupt or missing. The message identifies them."""


@dataclass(frozen=True, slots=True)
class SlotProgress:
    flushed: int | None
    """The WAL position that the receiver has synced, or None while it is disconnected."""
    is_synchronous: bool
    is_lost: bool
    """Whether the server has removed WAL that the receiver still needs."""


@dataclass(frozen=True, slots=True)
class WalProgress:
    flushed: int
    """The WAL position that the server has synced."""
    checksum_failures: int
    slots: dict[str, SlotProgress]
    """The progress of each replication slot, by mirror id."""


def reports_damage(message: str) -> bool:
    """Return whether an error message of PostgreSQL is about corrupt or unreadable files of the database."""
    return _DAMAGE.search(message) is not None and _NO_DAMAGE.search(message) is None


def server_settings() -> dict[str, str]:
    """Return the settings of a mirrored server. Call `write_configuration` before it starts."""
    return {
        # Releases without mirrors do not read this file, so they never wait for a receiver that they do not run.
        "config_file": f"{SERVER_DIRECTORY}/{_CONFIGURATION_FILE}",
        "max_replication_slots": "64",
        "max_wal_senders": "64",
        # After a crash the WAL is compared with the mirrors before it is replayed.
        "restart_after_crash": "off",
        # A shutdown waits this long for a receiver that hangs.
        "wal_sender_timeout": "15s",
    }


def write_configuration(directory: Path, mirror_ids: Collection[str]) -> None:
    """Make commits wait for all of the given mirrors, from the server's next start or reload on."""
    names = ", ".join(SLOT_PREFIX + mirror_id for mirror_id in sorted(mirror_ids))
    standbys = f"FIRST {len(mirror_ids)} ({names})" if names else ""
    text = f"include 'data/postgresql.conf'\nsynchronous_standby_names = '{standbys}'\n"
    write_private(directory / _CONFIGURATION_FILE, text.encode(), inherit_owner=True)


class PrimaryServer:
    """A client for managing replication on the embedded server.

    Methods raise psycopg.Error while the server is unavailable. `back_up` and `check` may be called from any thread;
    the other methods must be called from a single thread.
    """

    damage_advice = "See the node's log. If a restart does not repair it, restore a backup."
    is_replicated = False
    """Whether other nodes have copies. The database is then checked for damage even without a mirror."""

    def __init__(self, server: EmbeddedPostgres) -> None:
        self._server = server
        self._connection: psycopg.Connection[Any] | None = None
        self._programs: set[PostgresProgram] = set()

    @property
    def directory(self) -> Path:
        return self._server.directory

    def progress(self) -> WalProgress:
        [(flushed, failures, slots)] = self._execute(_PROGRESS, SLOT_PREFIX)
        by_id = {
            name.removeprefix(SLOT_PREFIX): SlotProgress(position, bool(is_synchronous), bool(is_lost))
            for name, position, is_synchronous, is_lost in slots
        }
        return WalProgress(flushed, failures, by_id)

    def size_bytes(self) -> int:
        [(size,)] = self._execute("SELECT sum(pg_database_size(oid))::bigint FROM pg_database")
        return int(size)

    def limit_retained_wal(self, limit_bytes: int) -> None:
        """Bound the WAL that slots keep. The setting is stored in the database, so that it outlasts a downgrade."""
        self._execute(sql.SQL("ALTER SYSTEM SET max_slot_wal_keep_size = {}").format(f"{limit_bytes >> 20}MB"))
        self._server.send(signal.SIGHUP)

    def wait_for(self, mirror_ids: Collection[str]) -> None:
        """Make commits wait for exactly these mirrors."""
        write_configuration(self.directory, mirror_ids)
        self._server.send(signal.SIGHUP)

    def create_slot(self, mirror_id: str) -> None:
        self._execute("SELECT pg_create_physical_replication_slot(%s, true)", SLOT_PREFIX + mirror_id)

    def drop_slot(self, mirror_id: str) -> None:
        """Drop the slot. If a receiver still uses it, disconnect that instead; call again later."""
        self._execute(
            "SELECT CASE WHEN active THEN pg_terminate_backend(active_pid)::text "
            "ELSE pg_drop_replication_slot(slot_name)::text END FROM pg_replication_slots WHERE slot_name = %s",
            SLOT_PREFIX + mirror_id,
        )

    def receiver_arguments(self, mirror: MirrorDirectory) -> list[str | Path]:
        """Return the arguments with which `pg_receivewal` streams into the mirror."""
        return [*self._streaming_arguments(mirror), "--slot", SLOT_PREFIX + mirror.id, "--synchronous"]

    def checkpoint(self) -> None:
        with self._connect("postgres") as connection:
            connection.execute("CHECKPOINT")

    def back_up(self, mirror: MirrorDirectory) -> BaseBackup:
        """Write a base backup into the mirror. Raises `PrimaryDamaged`, `ProgramFailed` or OSError."""
        with self._base_backup("--pgdata=-", "--format=tar") as program:
            return mirror.write_base_backup(program.read, lambda: self._confirm(program))

    def check(self) -> None:
        """Read every page of the database and verify its checksum. Raises `PrimaryDamaged` or `ProgramFailed`."""
        with self._base_backup("--target=blackhole") as program:
            self._confirm(program)
        self.check_lengths()

    def check_lengths(self) -> None:
        """Raise `PrimaryDamaged` if an index refers to a page beyond the end of a file."""
        for database in (GLOBAL_DATABASE, REGIONAL_DATABASE):
            # A lock or a conflict with replay is no evidence.
            with suppress(psycopg.Error), self._connect(database) as connection:
                if error := find_truncation(connection):
                    raise PrimaryDamaged(f"a file is truncated ({error})")

    def check_copy(self) -> None:
        """Raise `PrimaryDamaged` if the server has started from a partial copy, which had no inventory to show that."""
        with suppress(psycopg.Error):  # Other errors are no evidence of a missing file.
            self.check_files()
        if not self._server.is_known_complete:
            self.check_lengths()

    def check_files(self) -> None:
        """Raise `PrimaryDamaged` if a table or index has no file. May also raise psycopg.Error."""
        for database in (GLOBAL_DATABASE, REGIONAL_DATABASE):
            try:
                with self._connect(database) as connection:
                    missing = {path for (path,) in connection.execute(_MISSING_FILES)}
                    # A table that was dropped during the first query is not in the second result.
                    if missing and (missing := missing & {path for (path,) in connection.execute(_MISSING_FILES)}):
                        raise PrimaryDamaged(f"{len(missing)} of its files are missing, such as {min(missing)}")
            except psycopg.Error as error:
                if _MISSING_CATALOG.search(str(error)):
                    raise PrimaryDamaged(" ".join(str(error).split()).rstrip(".")) from error
                raise

    def cancel_backups(self) -> None:
        for program in tuple(self._programs):
            program.kill()

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()

    def _streaming_arguments(self, mirror: MirrorDirectory) -> list[str | Path]:
        source = f"{self._server.url('postgres')}&application_name={SLOT_PREFIX}{mirror.id}"
        # Commits that waited for a dropped mirror are released only with the next report of another one.
        return ["--dbname", source, "--directory", mirror.wal, "--no-loop", "--status-interval=1"]

    @contextmanager
    def _base_backup(self, *target: str) -> Iterator[PostgresProgram]:
        common = ("--dbname", self._server.url("postgres"), "--wal-method=none", "--checkpoint=fast", "--no-manifest")
        with closing(PostgresProgram("pg_basebackup", [*common, *target], read_output=True)) as program:
            self._programs.add(program)
            try:
                yield program
            finally:
                self._programs.discard(program)

    def _confirm(self, program: PostgresProgram) -> None:
        """Wait for `pg_basebackup` to finish, and raise `PrimaryDamaged` if files are corrupt or missing.

        The program verifies page checksums but silently skips missing table files, so those are checked separately.
        """
        try:
            program.finish()
            self.check_files()
        except (ProgramFailed, psycopg.Error) as error:
            if reports_damage(str(error)):
                raise PrimaryDamaged(" ".join(str(error).split())) from error
            raise

    def _execute(self, statement: Any, *parameters: object) -> list[tuple[Any, ...]]:
        if self._connection is None or self._connection.closed:
            self._connection = self._connect("postgres")
        cursor = self._connection.execute(statement, parameters or None)
        return cursor.fetchall() if cursor.description else []

    def _connect(self, database: str) -> psycopg.Connection[Any]:
        # These sessions must never wait for a mirror: they are the ones that release the commits which do.
        return psycopg.connect(
            self._server.url(database), autocommit=True, connect_timeout=5, options="-c synchronous_commit=local"
        )
