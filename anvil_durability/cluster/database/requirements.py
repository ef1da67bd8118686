"""Checks that the programs of a database node are installed."""

from __future__ import annotations

import importlib.util
import platform
import re
import shutil
import subprocess

from anvil_durability.databases.binaries import EmbeddedPostgresError, find_binaries

Version = tuple[int, ...]
_ANSWER_SECONDS = 30.0


def missing_programs() -> list[str]:
    """Return a sentence for each missing program that says how to install it."""
    missing = []
    if shutil.which("etcd") is None:
        missing.append("The program etcd is not on PATH: install it (on Debian: apt-get install etcd-server).")
    if importlib.util.find_spec("patroni") is None:
        missing.append("Patroni is not installed: install Anvil with the extra 'cluster'.")
    try:
        find_binaries()
    except EmbeddedPostgresError as error:
        missing.append(str(error))
    return missing


def obstacles_to_joining() -> list[str]:
    """Return the reasons why this machine must not become a database node. Raises OSError."""
    return missing_programs() or list(filter(None, [etcd_defect(installed_etcd_version())]))


def etcd_defect(version: Version) -> str:
    """Return a sentence if this version of etcd is unfit for any cluster, or else ""."""
    if version and version < (3, 4):
        return f"etcd {format_version(version)} cannot add learners: install 3.4 or later."
    if (3, 5) <= version < (3, 5, 3):
        return f"etcd {format_version(version)} can lose commits when it is killed: install 3.5.26 or a later 3.5."
    return ""


def format_version(version: Version) -> str:
    return ".".join(map(str, version))


def installed_etcd_version() -> Version:
    """Return the version of the etcd on PATH, which is empty if it names none. Raises OSError."""
    found = re.search(r"etcd Version: (\d+)\.(\d+)\.(\d+)", etcd_output(shutil.which("etcd") or "etcd", "--version"))
    return tuple(map(int, found.groups())) if found else ()


def etcd_output(program: str, flag: str) -> str:
    """Return what etcd prints for a flag that starts no server. Raises OSError."""
    try:
        result = subprocess.run(  # noqa: S603 - the etcd that this node runs
            [program, flag], capture_output=True, env=etcd_environment(), timeout=_ANSWER_SECONDS, check=False
        )
    except subprocess.TimeoutExpired as error:
        raise TimeoutError(f"`{program} {flag}` did not finish within {_ANSWER_SECONDS:g} s") from error
    return (result.stdout + result.stderr).decode(errors="replace")


def etcd_environment() -> dict[str, str]:
    # With more threads, Go's scheduler wakes another one for each message, which costs more than the message itself.
    environment = {"GOMAXPROCS": "1"}
    if platform.machine() == "aarch64":
        environment["ETCD_UNSUPPORTED_ARCH"] = "arm64"  # etcd 3.4 starts on ARM only with this variable.
    return environment
