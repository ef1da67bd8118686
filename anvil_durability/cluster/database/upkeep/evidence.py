"""Recognizes the evidence that a node's data is unusable. A timeout or a failed start alone is never evidence."""

from __future__ import annotations

import json
import re
from contextlib import closing

from anvil_durability.cluster.database.state import DatabaseFiles
from anvil_durability.databases.binaries import selected_version
from anvil_durability.databases.postgres import data_version
from anvil_durability.databases.programs import PostgresProgram

INCOMPLETE = "its file pg_control is missing"
_CONTROL_FILE_BYTES = 8192
_ENVIRONMENT = re.compile(
    r"no space left|quota exceeded|too many open files|permission denied|not permitted|read-only file system"
    r"|cannot allocate memory|out of memory|already locked|already in use|temporarily unavailable",
    re.IGNORECASE,
)
"""The causes that new data would not cure."""
_SERVER_ERROR = re.compile(r"^\S+ \S+ UTC \[\d+\] ((?:FATAL|PANIC): .*|LOG: +new timeline .*)$", re.MULTILINE)
_REFUSED_CLIENT = re.compile(r"the database system is|terminating |connection to client lost")
_DIVERGED = re.compile(r"forked off current|is not a child of |does not contain minimum recovery point")
_WAL_REMOVED = re.compile(r"from WAL stream: ERROR: requested WAL segment \w+ has already been removed")
_FROM_PRIMARY = re.compile(r"WAL stream|primary server")
_UNUSABLE_COPY = re.compile(
    r"^PANIC:|invalid page in block|incorrect checksum|contains invalid data|invalid data in file"
    r"|could not (locate|find) .*checkpoint record|could not access status of transaction|could not read (block|file)"
    r"|^FATAL: +could not open (file|directory) \"(base|global|pg_\w+)[/\"]|required WAL directory"
    r"|is not a valid data directory"
)
_ETCD_DAMAGE = re.compile(
    r"\b(wal|walpb|snap|proto): |unexpected EOF|failed to (read|repair) WAL|failed to (unmarshal|recover v3 backend)"
    r"|invalid database|checksum error|file size too small|out of range|^(panic|fatal error): .* in bbolt$"
)
_OUTDATED_JOIN = re.compile(r"error validating peerURLs|has already been bootstrapped")


def server_errors(output: str) -> list[str]:
    """Return the errors in PostgreSQL's log that can explain why it does not replicate, oldest first."""
    return [" ".join(line.split()) for line in _SERVER_ERROR.findall(output) if not _REFUSED_CLIENT.search(line)]


def is_divergence(error: str) -> bool:
    """Return whether the copy has WAL that the primary lacks, which Patroni can usually rewind."""
    return bool(_DIVERGED.search(error))


def copy_defect(files: DatabaseFiles, errors: list[str]) -> str:
    """Return the reason why the copy can never follow the primary, or "". Raises OSError."""
    if not files.control_file.exists():
        return INCOMPLETE if files.data.exists() and any(files.data.iterdir()) else ""
    if (version := data_version(files.directory)) is None:
        return "its file PG_VERSION is damaged"
    if version != selected_version():
        return ""  # The programs of another version take intact files for damaged.
    if files.control_file.stat().st_size != _CONTROL_FILE_BYTES or _has_wrong_checksum(files):
        return "its file pg_control is damaged"
    return next(filter(_is_defect, reversed(errors)), "")


def _is_defect(error: str) -> bool:
    if _FROM_PRIMARY.search(error):  # Damage that the primary reports is its own.
        return bool(_WAL_REMOVED.search(error))
    return is_divergence(error) or bool(_UNUSABLE_COPY.search(error) and not _ENVIRONMENT.search(error))


def _has_wrong_checksum(files: DatabaseFiles) -> bool:
    with closing(PostgresProgram("pg_controldata", [files.data], read_output=True)) as program:
        output = program.read().decode(errors="replace")
        program.wait()
        return "CRC checksum does not match" in output + program.messages()  # The stream depends on the version.


def etcd_error(output: str) -> str:
    """Return the reason that an etcd server gave for its exit, or ""."""
    last_warning = ""
    for line in output.splitlines():
        if line.startswith(("panic: ", "fatal error: ")):
            failed_stack = "".join(output.partition(line)[2].split("\n\n")[:2])
            return f"{line} in bbolt" if "/bbolt" in failed_stack else line
        try:
            entry = json.loads(line)
            text = ": ".join(str(entry[field]) for field in ("msg", "error") if field in entry)
            if entry["level"] in ("fatal", "panic"):
                return text
        except ValueError, KeyError, TypeError:
            continue
        if text.startswith("failed to start etcd"):
            last_warning = text
    return last_warning


def needs_new_member(error: str) -> bool:
    """Return whether etcd has exited because its files are damaged, or because an unfinished join is outdated."""
    return bool(_ETCD_DAMAGE.search(error) or _OUTDATED_JOIN.search(error)) and not _ENVIRONMENT.search(error)
