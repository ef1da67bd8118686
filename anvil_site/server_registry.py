"""Lets commands find a node that `anvil server` started, whose directories appear only on its command line.

Each such node holds a lock on a file in a private temporary directory. The file contains options, but no secrets.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import stat
import zlib
from collections.abc import Collection, Iterable, Iterator, Mapping, MutableMapping
from pathlib import Path
from typing import Any, Final

from anvil_site.container_image import IMAGE_STORAGE_PATH, without_image_address
from dataplane.runtime.system_limits.scratch_space import FALLBACK_DIRECTORIES

_DEPLOYMENT_VARIABLES: Final = ("ENV_FILE", "STORAGE_PATH_FILE", "GLOBAL_DATABASE_URL", "GLOBAL_DATABASE_URL_FILE")
SELECTING_VARIABLES: Final = ("STORAGE_PATH", *_DEPLOYMENT_VARIABLES)


def register_server(
    environ: Mapping[str, str], variables: Mapping[str, str], ignored: Mapping[str, str] | None = None
) -> int:
    """Publish `variables` until the returned descriptor is closed or the process exits. Raise OSError.

    `ignored` holds the variables of an application, which commands in the same environment must ignore too.
    """
    digests = {"deployment": _deployment(environ), "ignored": _digests(ignored or {}, ignored or ())}
    content = json.dumps({**digests, "variables": dict(variables)}).encode()
    errors = []
    for directory in _directories(environ):
        try:
            return _publish(directory, content)
        except OSError as error:
            errors.append(error)
    raise errors[0]


def _publish(directory: Path, content: bytes) -> int:
    directory.mkdir(mode=0o700, exist_ok=True)
    if not _is_private(directory):
        raise PermissionError(f"{directory} is not a private directory of this account")
    list(_running_servers(directory))  # This removes the files of nodes that have exited.
    temporary = directory / os.urandom(8).hex()
    try:
        with open(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            file.write(content)
            file.flush()
            temporary.rename(temporary.with_suffix(".json"))
            return os.dup(file.fileno())  # The duplicate keeps the lock.
    finally:
        temporary.unlink(missing_ok=True)


def server_variables(environ: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that a command needs for the only running server that matches its environment, or {}."""
    found = [each["variables"] for each in _registered_servers(environ) if _matches(each, environ)]
    if len(found) != 1:
        return {}
    environ = without_image_address(environ)
    return {name: value for name, value in found[0].items() if name == "STORAGE_PATH" or not environ.get(name)}


def remove_application_variables(environ: MutableMapping[str, str], only: Collection[str] | None = None) -> None:
    """Remove the variables that a command's running server has ignored, unless the command has other values."""
    found = []
    for server in _registered_servers(environ):
        ignored = server.get("ignored", {})
        names = {name for name, _ in _digests(environ, ignored).items() & ignored.items()}
        rest = {name: value for name, value in environ.items() if name not in names}
        rest |= {name: environ[f"ANVIL_{name}"] for name in SELECTING_VARIABLES if environ.get(f"ANVIL_{name}")}
        if _matches(server, rest):
            found.append(names)
    for name in found[0] if len(found) == 1 else ():
        if only is None or name in only:
            del environ[name]


def _registered_servers(environ: Mapping[str, str]) -> list[dict[str, Any]]:
    return [each for path in _directories(environ) if _is_private(path) for each in _running_servers(path)]


def _matches(server: Mapping[str, Any], environ: Mapping[str, str]) -> bool:
    if not _deployment(environ).items() <= server["deployment"].items():
        return False
    named = environ.get("STORAGE_PATH") or ("anvil-data" if os.access("anvil-data", os.F_OK) else "")
    if not named or named == environ.get(IMAGE_STORAGE_PATH):
        return True
    paths = {str(path) for path in parse_paths(named)}
    return bool(paths) and paths <= set(server["variables"]["STORAGE_PATH"].split(","))


def parse_paths(text: str) -> list[Path]:
    """Return the paths in a value of STORAGE_PATH, or [] if it is invalid. The command reports that error later."""
    from anvil.s3.path_ranges import expand_path_ranges  # noqa: PLC0415 - most commands do not need it

    entries = filter(None, map(str.strip, text.split(",")))
    try:
        return [Path(path).expanduser().absolute() for entry in entries for path in expand_path_ranges(entry)]
    except ValueError, RuntimeError:
        return []


def _deployment(environ: Mapping[str, str]) -> dict[str, str]:
    """Return digests of the other variables that select a deployment. A database URL may contain a password."""
    return _digests(environ, _DEPLOYMENT_VARIABLES)


def _digests(environ: Mapping[str, str], names: Iterable[str]) -> dict[str, str]:
    import hashlib  # noqa: PLC0415 - most commands do not need it

    return {name: hashlib.sha256(os.fsencode(environ[name])).hexdigest() for name in filter(environ.get, names)}


def _directories(environ: Mapping[str, str]) -> list[Path]:
    """Return the registry's directory, followed by its substitutes for a full or read-only TMPDIR.

    Their names depend on TMPDIR, so that a command never finds a node that has another one.
    """
    usual = Path(environ.get("TMPDIR") or "/tmp", f"anvil-servers-{os.geteuid()}")  # noqa: S108 - see `_is_private`
    name = f"{usual.name}-{zlib.crc32(bytes(usual)):08x}"
    return [usual, *(Path(parent, name) for parent in FALLBACK_DIRECTORIES)]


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
