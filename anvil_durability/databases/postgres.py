"""Runs the embedded PostgreSQL server, for nodes without an external database.

Each server owns one directory, which contains `data/` (the cluster), `run/` (the socket) and `server.log`. It listens
only on a Unix socket, and performs a clean fast shutdown when its parent dies, even by SIGKILL. The server inherits a
lock on the directory, so no new server can start while any process of an earlier one is alive.

The server reaches its files through that locked directory. By its path, it could overwrite the control file of another
database that has been mounted there since.

If Anvil runs as root, the server runs under an unprivileged account. That account is given the server's directory, and
the permissions of other paths are not changed.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import functools
import hashlib
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from urllib.parse import quote

from anvil_durability.child_process import UnixAccount, can_traverse, make_preexec_fn, unprivileged_account
from anvil_durability.databases.ballast import BALLAST_BYTES, free_ballast_if_needed
from anvil_durability.databases.binaries import (
    EmbeddedPostgresError,
    ProgramUnusable,
    describe_mismatch,
    find_binaries,
    program_environment,
    selected_version,
)
from anvil_durability.databases.data_directory import prepare_files, wrong_owner
from anvil_durability.databases.inventory import COPY_ADVICE, PartialCopy, record_inventory
from anvil_durability.databases.shared_memory import shared_memory_settings, shared_memory_type
from anvil_durability.drive_calls import free_bytes
from anvil_durability.supervised_process import start_process, stop_process
from dataplane.runtime.failpoints import hit
from dataplane.runtime.system_limits.scratch_space import directory_for_sockets
from dataplane.shards.store.durable_directory import make_durable_directory, sync_name
from dataplane.shards.store.pinned_directory import with_plain_paths

GLOBAL_DATABASE = "anvil_global"
REGIONAL_DATABASE = "anvil_regional"

SERVER_DIRECTORY = "{directory}"
"""A placeholder in the value of a setting, for the path by which the server reaches its directory."""

_USER = "anvil"
_PORT = 5432  # The port only names the socket file.
_SOCKET_NAME = f".s.PGSQL.{_PORT}"
_SOCKET_PATH_LIMIT_BYTES = 103  # sun_path holds 107 bytes, and the server also creates `<socket>.lock`.
_POLL_SECONDS = 0.005
_LOCK_SECONDS = 20.0
"""The time to wait for the directory lock, which allows for a shutdown checkpoint or a brief command."""
_LOG_LIMIT_BYTES = 4 << 20
_LOG_TAIL_BYTES = 8192
_SETTINGS_ERRORS = re.compile(
    r"shared memory|semaphores|out of memory|huge pages|for parameter|must be at least twice"
    r"|could not fork|Too many open files|insufficient file descriptors"
)
"""The pattern of startup errors that restoring another copy of the database would not fix."""

SERVER_SETTINGS: Mapping[str, str] = {
    "listen_addresses": "",
    "unix_socket_permissions": "0700",
    "fsync": "on",
    "full_page_writes": "on",
    "synchronous_commit": "on",
    "shared_buffers": "256MB",
    "wal_buffers": "16MB",
    "min_wal_size": "256MB",  # Recycled segments are cheaper to sync than new ones.
    "max_wal_size": "2GB",
    "checkpoint_timeout": "15min",
    "autovacuum_naptime": "15s",  # Overwritten inline bodies use space until they are vacuumed.
    # Concurrent commits share a lock on the bucket's row, which creates multixacts. The default would retain 10 GB of
    # them.
    "autovacuum_multixact_freeze_max_age": "20000000",
    "max_connections": "100",
    "default_toast_compression": "pglz",  # Every build of PostgreSQL can read this method.
    "jit": "off",  # Every statement is short.
    "io_method": "sync",  # I/O workers would only cost memory for point reads.
    "max_parallel_workers_per_gather": "0",  # Leave the cores to the node.
    "random_page_cost": "1.1",
    "log_min_messages": "log",  # Clients report their own errors, and statements may contain secrets.
    "log_min_error_statement": "panic",
    "log_checkpoints": "off",
    "log_autovacuum_min_duration": "-1",
    "log_line_prefix": "%m [%p] ",
    "log_timezone": "UTC",
    "timezone": "UTC",
}
"""The default server settings, which favor durability.

They are passed as `-c` arguments, so an upgrade applies new values to existing databases.
"""

TUNABLE_SETTINGS = (
    "autovacuum_naptime",
    "autovacuum_vacuum_cost_limit",
    "autovacuum_work_mem",
    "checkpoint_timeout",
    "effective_cache_size",
    "effective_io_concurrency",
    "huge_pages",
    "maintenance_work_mem",
    "max_wal_size",
    "min_wal_size",
    "shared_buffers",
    "wal_buffers",
    "wal_compression",
    "work_mem",
)
"""The settings that an operator may override, because they depend on the machine's size and load."""


class PostgresStartFailed(EmbeddedPostgresError):
    """The server cannot start from its files, which may be damaged or on a full drive."""


class EmbeddedPostgres:
    """A PostgreSQL server that runs as a child of this process. Call `start()` from the main thread."""

    def __init__(
        self, directory: Path, socket_dir: Path | None = None, *, settings: Mapping[str, str] | None = None
    ) -> None:
        """Configure a server in `directory`.

        `socket_dir` defaults to `directory/run`, or to a private temporary directory if that path is too long.
        """
        plain = Path(os.path.abspath(str(directory)))  # noqa: PTH100 - resolve() would follow links
        self._directory = directory if directory == plain else plain  # A pinned path stays pinned.
        self._data_dir = self._directory / "data"
        self._socket_dir = socket_dir or _default_socket_dir(plain)
        if self._socket_dir == plain / "run":
            self._socket_dir = self._directory / "run"
        self._settings = {**SERVER_SETTINGS, **(settings or {})}
        self._process: subprocess.Popen[bytes] | None = None
        self._lock_fd: int | None = None
        self._log_start = 0
        self._is_ready = False
        self.is_known_complete = False
        """Whether the last start has created the database, or has found all the files of its inventory."""

    @property
    def directory(self) -> Path:
        return self._directory

    @property
    def pid(self) -> int | None:
        return None if self._process is None else self._process.pid

    @property
    def socket_dir(self) -> Path:
        return self._socket_dir

    def url(self, database: str) -> str:
        return socket_url(self._socket_dir, database)

    def exit_code(self) -> int | None:
        """Return the server's exit code, or None if it is running or has not been started."""
        return None if self._process is None else self._process.poll()

    def send(self, sign: signal.Signals) -> None:
        """Signal the server if it runs."""
        if (process := self._process) is not None:
            process.send_signal(sign)

    def start(self, *, timeout_seconds: float = 120.0, before_launch: Callable[[], None] | None = None) -> None:
        """Initialize the cluster if necessary, start the server and wait until it is ready.

        Crash recovery may exceed the timeout as long as the server logs progress. `before_launch` is called once the
        files exist and no other server uses them. Raise `EmbeddedPostgresError` on failure.
        """
        deadline = time.monotonic() + timeout_seconds
        binaries = find_binaries()
        account = self._account()
        free_ballast_if_needed(self._directory)
        self._make_directories(account)
        search = account is not None and not all(
            can_traverse(path, account) for path in (self._data_dir, self._socket_dir / "x", binaries / "postgres")
        )
        self._take_lock(min(deadline, time.monotonic() + _LOCK_SECONDS))
        try:
            self._prepare_files(account)
            if not (self._data_dir / "PG_VERSION").exists():
                self._initialize(binaries, account, search=search, deadline=deadline)
            self._refuse_other_major_version()
            self._clear_stale_files()
            if before_launch is not None:
                before_launch()
            self._spawn(binaries, account, search=search)
            self._wait_until_ready(timeout_seconds)
            self._is_ready = True
        except OSError as error:
            self.stop(timeout_seconds=5.0)
            if isinstance(error, ProgramUnusable):  # PostgresStartFailed would begin a recovery of intact data.
                raise EmbeddedPostgresError(f"{error}. Repair the installation in {binaries}.") from error
            raise self._failure(f"cannot use its files in {self._directory}: {error}.") from error
        except BaseException:
            self.stop(timeout_seconds=5.0)
            raise

    def stop(self, *, timeout_seconds: float = 30.0) -> None:
        """Stop the server with a fast shutdown, or an immediate shutdown after the timeout. This is idempotent."""
        process, self._process = self._process, None
        if process is not None:
            stop_process(process, [(signal.SIGINT, timeout_seconds), (signal.SIGQUIT, 5.0), (signal.SIGKILL, 5.0)])
            if self._is_ready and process.returncode == 0:
                record_inventory(self._locked_directory)
        self._is_ready = False
        if self._lock_fd is not None:
            os.close(self._lock_fd)
            self._lock_fd = None

    def abandon(self) -> None:
        """Stop a server whose drive has failed or hung, without a checkpoint and with only a brief wait."""
        if (process := self._process) is not None:
            stop_process(process, [(signal.SIGQUIT, 2.0), (signal.SIGKILL, 1.0)])
            self._process = None
        self.stop()

    def make_directories(self) -> None:
        """Create the server's directories without starting it. Raise `EmbeddedPostgresError` on failure."""
        self._make_directories(self._account())

    @property
    def _locked_directory(self) -> Path:
        """A path that leads this process, and the children that inherit the lock, to the locked directory."""
        return Path(f"/proc/self/fd/{self._lock_fd}")

    # Startup steps

    def _account(self) -> UnixAccount | None:
        try:
            return unprivileged_account()
        except LookupError as error:
            raise EmbeddedPostgresError(
                f"The embedded PostgreSQL cannot run as root, and {error}; run Anvil as an ordinary user "
                "or set GLOBAL_DATABASE_URL and REGIONAL_DATABASE_URL."
            ) from None

    def _make_directories(self, account: UnixAccount | None) -> None:
        try:
            make_durable_directory(self._directory, 0o700)
            self._socket_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
            # The socket directory may have a guessable name in /tmp, so never follow a symlink to it.
            for path, flags in ((self._directory, 0), (self._socket_dir, os.O_NOFOLLOW)):
                descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | flags)
                try:
                    _set_ownership(descriptor, path, account)
                finally:
                    os.close(descriptor)
        except OSError as error:
            with contextlib.suppress(OSError):
                if isinstance(error, PermissionError) and os.geteuid() not in (0, self._directory.stat().st_uid):
                    raise wrong_owner(self._directory, os.geteuid()) from error
            raise EmbeddedPostgresError(f"Cannot prepare {self._directory}: {error}") from error

    def _prepare_files(self, account: UnixAccount | None) -> None:
        try:
            self.is_known_complete = prepare_files(self._directory, account) or not is_initialized(self._directory)
        except PartialCopy as error:
            raise PostgresStartFailed(
                f"The embedded database is incomplete: {error}. {COPY_ADVICE} To salvage what is left instead, "
                f"{error.salvage}."
            ) from None

    def _take_lock(self, deadline: float) -> None:
        """Lock the directory, waiting until the deadline for an earlier server to shut down."""
        descriptor = os.open(self._directory, os.O_RDONLY | os.O_DIRECTORY)
        while True:
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                if time.monotonic() >= deadline:
                    os.close(descriptor)
                    raise EmbeddedPostgresError(
                        f"Another process runs the embedded PostgreSQL in {self._directory}; stop it first."
                    ) from None
                time.sleep(_POLL_SECONDS * 4)
            else:
                self._lock_fd = descriptor
                return

    def _initialize(self, binaries: Path, account: UnixAccount | None, *, search: bool, deadline: float) -> None:
        """Run initdb in a temporary directory and rename it, so that a crash leaves no half-initialized cluster."""
        assert self._lock_fd is not None
        unfinished = self._directory / "data.unfinished"
        shutil.rmtree(unfinished, ignore_errors=True)
        command = [
            *(str(binaries / "initdb"), "-D", str(self._locked_directory / unfinished.name)),
            *("-U", _USER, "-k", "-E", "UTF8", "--locale=C"),
            *("--auth-local=trust", "--auth-host=scram-sha-256", "--no-instructions"),
            *("-c", f"dynamic_shared_memory_type={shared_memory_type()}"),
        ]
        try:
            result = subprocess.run(  # noqa: S603 - our own binary
                command,
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                env=program_environment(),
                cwd=self._directory,
                pass_fds=(self._lock_fd,),
                timeout=max(1.0, deadline - time.monotonic()),
                preexec_fn=make_preexec_fn(signal.SIGKILL, account, search_all_paths=search),
                check=False,
            )
        except (OSError, subprocess.SubprocessError) as error:
            raise self._launch_error(error, account, search=search) from error
        if result.returncode != 0:
            reason = with_plain_paths(result.stderr.strip()[-2000:])
            raise EmbeddedPostgresError(f"initdb failed in {unfinished}: {reason}")
        hit("node.cluster_initialised")
        unfinished.rename(self._data_dir)
        sync_name(self._data_dir)

    def _refuse_other_major_version(self) -> None:
        if (found := data_version(self._directory)) is None:
            raise self._failure(f"cannot use {self._data_dir}: its file PG_VERSION is damaged.")
        if found != selected_version():
            raise EmbeddedPostgresError(describe_mismatch(self._data_dir, found))

    def _clear_stale_files(self) -> None:
        """Remove the PID and socket files left by a crashed server.

        PostgreSQL would trust them if the old PID has been reused, which is common in containers. Holding the lock
        proves that no server started by Anvil is alive. A manually started server is detected by its working directory.
        """
        pid_file = self._data_dir / "postmaster.pid"
        if (pid := server_pid(self._directory)) is not None:
            raise EmbeddedPostgresError(
                f"A PostgreSQL server (pid {pid}) that Anvil did not start runs in {self._data_dir}; stop it first."
            )
        for path in (pid_file, self._socket_dir / _SOCKET_NAME, self._socket_dir / f"{_SOCKET_NAME}.lock"):
            path.unlink(missing_ok=True)

    def _spawn(self, binaries: Path, account: UnixAccount | None, *, search: bool) -> None:
        assert self._lock_fd is not None
        locked = str(self._locked_directory)
        command = [str(binaries / "postgres"), "-D", f"{locked}/data", "-k", str(self._socket_dir), "-p", str(_PORT)]
        for name, value in known_settings(shared_memory_settings() | self._settings).items():
            command += ["-c", f"{name}={value.replace(SERVER_DIRECTORY, locked)}"]
        log_fd = self._open_log()
        try:
            self._process = start_process(
                command,
                program_environment(),
                signal.SIGINT,
                account=account,
                search_all_paths=search,
                directory=self._directory,
                inherited=(self._lock_fd,),
                stdout=log_fd,
                stderr=log_fd,
            )
        except (OSError, subprocess.SubprocessError) as error:
            raise self._launch_error(error, account, search=search) from error
        finally:
            os.close(log_fd)

    def _open_log(self) -> int:
        path = self._directory / "server.log"
        if path.exists() and path.stat().st_size > _LOG_LIMIT_BYTES:
            path.rename(path.with_suffix(".log.1"))
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_NOFOLLOW, 0o600)
        self._log_start = os.fstat(descriptor).st_size
        return descriptor

    def _wait_until_ready(self, wait_seconds: float) -> None:
        """Wait until the server is ready, extending the timeout whenever it writes to its log.

        A recovering server logs its progress every 10 seconds. Stopping it would restart recovery from the beginning,
        so it might never finish.
        """
        assert self._process is not None
        pid_file, log = self._data_dir / "postmaster.pid", self._directory / "server.log"
        deadline, logged_bytes = 0.0, -1
        while True:
            if log.stat().st_size != logged_bytes:
                deadline, logged_bytes = time.monotonic() + wait_seconds, log.stat().st_size
            if self._process.poll() is not None:
                text = f"exited with status {self._process.returncode}: {self._log_tail()}"
                if _SETTINGS_ERRORS.search(text):
                    advice = "Check EMBEDDED_DATABASE_SETTINGS and the machine's free memory and limits."
                    raise EmbeddedPostgresError(f"The embedded PostgreSQL {text} {advice}")
                raise self._failure(text)
            try:
                lines = pid_file.read_text().splitlines()
            except FileNotFoundError:
                lines = []
            if len(lines) >= 8 and lines[7].strip() == "ready":
                return
            if time.monotonic() >= deadline:
                raise EmbeddedPostgresError(
                    f"The embedded PostgreSQL did not start: no log output for {wait_seconds:g} s. Its last lines: "
                    f"{self._log_tail()}"
                )
            time.sleep(_POLL_SECONDS)

    def _log_tail(self) -> str:
        """Return the last errors that this start has logged, or else its last lines, as one line."""
        path = self._directory / "server.log"
        try:
            with path.open("rb") as log:
                start = log.seek(max(self._log_start, log.seek(0, os.SEEK_END) - _LOG_TAIL_BYTES))
                lines = log.read().decode(errors="replace").splitlines()[start > self._log_start :]
        except OSError as error:
            return f"(no log: {error})"
        lines = [with_plain_paths(line) for line in lines]
        errors = [line for line in lines if re.search(r"\b(FATAL|PANIC|DETAIL|HINT):", line)]
        messages = (" ".join(line.rpartition("] ")[2].split()).rstrip(".") for line in (errors or lines)[-3:])
        return f"{'; '.join(messages) or 'it logged nothing'} (see {path})."

    def _failure(self, text: str) -> PostgresStartFailed:
        """Return the error for a start that failed. A full drive is named first, because it explains the rest."""
        cause = ""
        with contextlib.suppress(OSError):
            if (free := free_bytes(self._directory)) < BALLAST_BYTES // 2:
                cause = (
                    f"The drive of {self._directory} is full ({free >> 20} MiB free): free at least "
                    f"{BALLAST_BYTES >> 20} MiB there, without deleting any of the node's files. "
                )
        return PostgresStartFailed(f"{cause}The embedded PostgreSQL {text}")

    def _launch_error(self, error: Exception, account: UnixAccount | None, *, search: bool) -> EmbeddedPostgresError:
        text = f"Cannot start the embedded PostgreSQL: {str(error).rstrip('.')}."
        if account is not None:
            text += f" This process is root and the server must run as {account.name!r}"
            if search:
                text += (
                    f", which has no permission to enter {self._directory} and cannot get the capability "
                    "CAP_DAC_READ_SEARCH; choose a STORAGE_PATH that it can enter"
                )
            text += ", or run Anvil as an ordinary user, or set GLOBAL_DATABASE_URL and REGIONAL_DATABASE_URL."
        return EmbeddedPostgresError(text)


def socket_url(socket_dir: Path, database: str) -> str:
    return f"postgresql://{_USER}@/{database}?host={quote(str(socket_dir), safe='')}"


def is_initialized(directory: Path) -> bool:
    """Return whether `directory` contains an initialized database, running or not."""
    return (directory / "data" / "PG_VERSION").exists()


def data_version(directory: Path) -> int | None:
    """Return the major version of the database, or None if PG_VERSION is missing or damaged. Raises OSError."""
    if not is_initialized(directory):
        return None
    found = (directory / "data" / "PG_VERSION").read_bytes().strip()
    copies = {path.read_bytes().strip() for path in directory.glob("data/base/*/PG_VERSION")}
    return int(found) if found.isdigit() and (found in copies or not copies) else None


def known_settings(settings: Mapping[str, str]) -> dict[str, str]:
    """Return the settings without those that the selected version of PostgreSQL does not have."""
    return {name: value for name, value in settings.items() if name != "io_method" or selected_version() >= 18}


def server_pid(directory: Path) -> int | None:
    """Return the PID of the server that runs in `directory`, no matter who has started it."""
    pid = _read_pid(directory / "data" / "postmaster.pid")
    return pid if pid is not None and _working_directory(pid) == os.path.realpath(directory / "data") else None


def running_socket_dir(directory: Path) -> Path | None:
    """Return the socket directory of the server in `directory`, or None if it is not accepting connections."""
    try:
        lines = (directory / "data" / "postmaster.pid").read_text().splitlines()
    except OSError:
        return None
    if len(lines) < 8 or lines[7].strip() != "ready":
        return None
    socket_dir = Path(lines[4])
    with socket.socket(socket.AF_UNIX) as probe:
        try:
            probe.connect(str(socket_dir / _SOCKET_NAME))
        except OSError:
            return None
    return socket_dir


def create_databases(url: str, names: tuple[str, ...] = (GLOBAL_DATABASE, REGIONAL_DATABASE)) -> None:
    """Create the databases that do not exist yet. `url` may name any database of the cluster, such as `postgres`."""
    import psycopg  # noqa: PLC0415 - the server itself needs no client library
    from psycopg import sql  # noqa: PLC0415

    with psycopg.connect(url, autocommit=True) as connection:
        existing = {row[0] for row in connection.execute("SELECT datname FROM pg_database")}
        for name in names:
            if name not in existing:
                connection.execute(sql.SQL("CREATE DATABASE {}").format(sql.Identifier(name)))


def _set_ownership(descriptor: int, path: Path, account: UnixAccount | None) -> None:
    """Make an open directory private and, if root owns it, transfer it to `account`. Reject any other owner."""
    status = os.fstat(descriptor)
    wanted_uid = os.geteuid() if account is None else account.uid
    if account is not None and status.st_uid == 0:
        os.fchown(descriptor, account.uid, account.gid)
    elif status.st_uid != wanted_uid:
        raise wrong_owner(path, wanted_uid)
    if status.st_mode & 0o777 != 0o700:
        os.fchmod(descriptor, 0o700)


@functools.cache  # The sockets of a running server stay where they are if the temporary directory fills up.
def _default_socket_dir(directory: Path) -> Path:
    wanted = directory / "run"
    if len(os.fsencode(wanted / _SOCKET_NAME)) <= _SOCKET_PATH_LIMIT_BYTES:
        return wanted
    # The name is guessable, so ownership and mode are checked before use.
    name = hashlib.blake2b(os.fsencode(directory), digest_size=8).hexdigest()
    return Path(directory_for_sockets() or tempfile.gettempdir()) / f"anvil-{os.geteuid()}-{name}"


def _read_pid(path: Path) -> int | None:
    try:
        return int(path.read_text().splitlines()[0])
    except OSError, ValueError, IndexError:
        return None


def _working_directory(pid: int) -> str | None:
    try:
        return os.readlink(f"/proc/{pid}/cwd")  # noqa: PTH115 - a string is compared
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.EACCES, errno.EPERM, errno.ESRCH):
            return None
        raise
