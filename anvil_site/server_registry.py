"""Lets commands find a node that `anvil server` started, whose directories appear only on its command line.

Each such node holds a lock on a file in a private temporary directory. The file contains options, but no secrets.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import stat
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

from anvil_site.container_image import IMAGE_STORAGE_PATH, without_image_address

_DEPLOYMENT_VARIABLES: Final = ("ENV_FILE", "STORAGE_PATH_FILE", "GLOBAL_DATABASE_URL", "GLOBAL_DATABASE_URL_FILE")


def register_server(environ: Mapping[str, str], variables: Mapping[str, str]) -> int:
    """Publish `variables` until the returned descriptor is closed or the process exits. Raise OSError."""
    directory = _directory(environ)
    directory.mkdir(mode=0o700, exist_ok=True)
    if not _is_private(directory):
        raise PermissionError(f"{directory} is not a private directory of this account")
    list(_running_servers(directory))  # This removes the files of nodes that have exited.
    temporary = directory / os.urandom(8).hex()
    descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    fcntl.flock(descriptor, fcntl.LOCK_EX)
    os.write(descriptor, json.dumps({"deployment": _deployment(environ), "variables": dict(variables)}).encode())
    temporary.rename(temporary.with_suffix(".json"))
    return descriptor


def server_variables(environ: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that a command needs for the only running server that matches its environment, or {}."""
    directory = _directory(environ)
    if not _is_private(directory):
        return {}
    deployment = _deployment(environ).items()
    found = [each["variables"] for each in _running_servers(directory) if deployment <= each["deployment"].items()]
    named = environ.get("STORAGE_PATH") or ("anvil-data" if os.access("anvil-data", os.F_OK) else "")
    if named and named != environ.get(IMAGE_STORAGE_PATH):
        paths = {str(path) for path in parse_paths(named)}
        found = [each for each in found if paths and paths <= set(each["STORAGE_PATH"].split(","))]
    if len(found) != 1:
        return {}
    environ = without_image_address(environ)
    return {name: value for name, value in found[0].items() if name == "STORAGE_PATH" or not environ.get(name)}


def parse_paths(text: str) -> list[Path]:
    """Return the paths in a value of STORAGE_PATH, or [] if it is invalid. The command reports that error later."""
    from anvil.s3.path_ranges import expand_path_ranges  # noqa: PLC0415 - most commands do not need it

    entries = filter(None, map(str.strip, text.split(",")))
    try:
        return [Path(path).expanduser().absolute() for entry in entries for path in expand_path_ranges(entry)]
    except (ValueError, RuntimeError):
        return []


def _deployment(environ: Mapping[str, str]) -> dict[str, str]:
    """Return digests of the other variables that select a deployment. A database URL may contain a password."""
    import hashlib  # noqa: PLC0415 - most commands do not need it

    names = filter(environ.get, _DEPLOYMENT_VARIABLES)
    return {name: hashlib.sha256(os.fsencode(environ[name])).hexdigest() for name in names}


def _directory(environ: Mapping[str, str]) -> Path:
    return Path(environ.get("TMPDIR") or "/tmp", f"anvil-servers-{os.geteuid()}")  # noqa: S108 - see `_is_private`


def _is_private(directory: Path) -> bool:
    try:
        status = directory.lstat()
    except OSError:
        return False
    return stat.S_ISDIR(status.st_mode) and status.st_uid == os.geteuid() and not status.st_mode & 0o077


def _running_servers(directory: Path) -> Iterator[dict[str, Any]]:
    for path in directory.glob("*.json"):
        with contextlib.suppress(OSError, ValueError), path.open("rb") as file:
            try:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
            except BlockingIOError:
                yield json.load(file)
            else:
                path.unlink()
