"""Lets the running node execute a command that only reads, which spares `anvil` the import of Django and the models.

The client sends one line of JSON to a Unix socket of the node. The node sends line breaks while it makes progress, then
the whole output as JSON, and closes the connection. In any other case nothing has been printed, and the command runs
by itself. The node's side is `command_server.py`. This module must stay quick to import.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import socket
import stat
import sys
import threading
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from anvil_site import __version__
from anvil_site.server_registry import parse_paths

SOCKET_NAME: Final = "commands"
SILENCE_SECONDS: Final = 0.3
"""The time after which a command stops waiting for a node that makes no progress. Running alone takes about as long."""

_ROOT: Final = Path(__file__).parents[2]
_PACKAGES: Final = ("anvil_durability", "anvil_site", "control", "dataplane", "gossip")
_CREDENTIALS_BYTES: Final = 12


def run_in_node(arguments: Sequence[str], environ: Mapping[str, str]) -> int | None:
    """Print the node's answer and return the exit status, or return None if the command must run by itself."""
    try:
        storage_path, absolute = _storage_path(environ)
        if (node := _connect_in_time(storage_path)) is None:
            return None
        with node, node.makefile("rb") as stream:
            paths = [*_file_variables(environ), *filter(environ.get, ("TLS_DIRECTORY", "ANVIL_TLS_DIRECTORY"))]
            variables = {**environ, **{name: str(Path(environ[name]).absolute()) for name in paths}, **absolute}
            request = {
                "build": describe_build(),
                "arguments": list(arguments),
                "variables": variables,
                "files": identify_files(variables),
            }
            node.sendall(json.dumps(request).encode() + b"\n")
            answer = json.loads(stream.read())
    except OSError, ValueError:
        return None
    if not all(_prints_unchanged(*each) for each in answer["output"]):
        return None
    for name, text in answer["output"]:
        getattr(sys, name).write(text)
    return int(answer["status"])


def is_own_account(peer: Any) -> bool:
    """Return whether the process at the other end of a Unix socket runs under this one's account."""
    credentials = peer.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS_BYTES)
    _pid, uid, _gid = memoryview(credentials).cast("I")
    return uid == os.geteuid()


def describe_build() -> str:
    """Return a text that changes when Anvil is installed again, or when the sources of a checkout change."""
    commit = _ROOT / "anvil_site" / "commit.txt"
    is_checkout = commit.read_bytes().startswith(b"$")
    times = _source_times([str(_ROOT / name) for name in _PACKAGES]) if is_checkout else [commit.stat().st_mtime_ns]
    return f"{__version__} {os.path.realpath(_ROOT)} {sum(times)} {sys.version}"


def _source_times(folders: list[str]) -> Iterator[int]:
    while folders:
        with os.scandir(folders.pop()) as entries:
            for entry in entries:
                if entry.name.endswith(".py"):
                    yield entry.stat(follow_symlinks=False).st_mtime_ns
                elif entry.name not in ("__pycache__", "static", "templates") and entry.is_dir(follow_symlinks=False):
                    folders.append(entry.path)


def identify_files(variables: Mapping[str, str]) -> dict[str, str]:
    """Return the inode of each file that a variable names. A path such as /dev/stdin differs between processes."""
    found = {}
    for name in _file_variables(variables):
        with contextlib.suppress(OSError):
            status = Path(variables[name]).stat()
            is_pipe = stat.S_ISFIFO(status.st_mode)  # It can be read only once, so it must never match.
            found[name] = str(os.getpid()) if is_pipe else f"{status.st_dev} {status.st_ino}"
    return found


def _file_variables(environ: Mapping[str, str]) -> list[str]:
    return [name for name in environ if name.endswith("_FILE") and environ[name]]


def _storage_path(environ: Mapping[str, str]) -> tuple[str, dict[str, str]]:
    """Return the likely value of STORAGE_PATH, and the variables that make it independent of the working directory.

    Importing the options would take longer than all the rest. The node reads them properly, and declines a wrong guess.
    """
    if environ.get("STORAGE_PATH_FILE"):
        return "", {}
    text = environ.get("STORAGE_PATH", "").strip()
    if not text and (path := environ.get("ENV_FILE", "").strip()):
        content = Path(path).read_text(encoding="utf-8") if Path(path).is_file() else "\0"
        if lines := re.findall(r"""(?m)^(?:export )?STORAGE_PATH=(['"]?)(/.*)\1$""", content):
            return lines[-1][1], {}
        if re.search(r"(?m)^[^#\n]*STORAGE_PATH|\0", content):
            return "", {}
    text = ",".join(map(str, parse_paths(text or "anvil-data")))
    return text, {"STORAGE_PATH": text}


def _connect_in_time(storage_path: str) -> socket.socket | None:
    """Look for the node in a thread, because a read from a failing drive may never return."""
    found: list[socket.socket | None] = []
    search = threading.Thread(target=lambda: found.append(_connect(storage_path)), daemon=True)
    with contextlib.suppress(RuntimeError):  # The system allows no more threads.
        search.start()
        search.join(SILENCE_SECONDS)
    return found[0] if found else None


def _connect(storage_path: str) -> socket.socket | None:
    for store in parse_paths(storage_path):
        with contextlib.suppress(OSError, ValueError, KeyError, TypeError), contextlib.ExitStack() as stack:
            folder = json.loads((store / "run" / "node.json").read_bytes())["socket_dir"]
            node = stack.enter_context(socket.socket(socket.AF_UNIX))
            node.settimeout(SILENCE_SECONDS)
            node.connect(f"{folder}/{SOCKET_NAME}")
            if is_own_account(node):  # Another account must not see this environment.
                stack.pop_all()
                return node
    return None


def _prints_unchanged(name: str, text: str) -> bool:
    """Return whether the command would print just this text. It escapes what the locale lacks, and colors errors."""
    stream = getattr(sys, name)
    if stream is None or (name == "stderr" and stream.isatty()):
        return False
    try:
        text.encode(stream.encoding)
    except UnicodeEncodeError:
        return False
    return True
