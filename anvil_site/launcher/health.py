"""Answers `anvil healthcheck` without loading the node's packages, because containers run it every few seconds.

It handles only a running node that responds. The command `healthcheck` handles the rest, and explains it.
"""

# ruff: noqa: PTH110, PTH118, PLC0415 - pathlib and the other imports would double the time

from __future__ import annotations

import json
import os
import socket
import sys

_TIMEOUT_SECONDS = 5.0
_LOOPBACK = {"0.0.0.0": "127.0.0.1", "::": "::1"}  # noqa: S104 - this does not bind


def quick_check() -> int | None:
    """Print the response of /ready and return the exit status, or return None to leave the check to the command."""
    try:
        [address] = _addresses()
        head, _, body = _fetch(address).partition(b"\r\n\r\n")
        status = {b"200": 0, b"503": 1}[head.split()[1]]
        json.loads(body)
    except TimeoutError:
        sys.stderr.write(f"anvil: /ready does not answer within {_TIMEOUT_SECONDS:g} s\n")
        return 1
    except OSError, ValueError, LookupError, TypeError:
        return None
    sys.stdout.write(body.decode())
    return status


def _addresses() -> set[str]:
    """Return the API addresses of the running nodes on the storage paths."""
    found = set()
    for path in _storage_paths():
        try:
            with open(os.path.join(path, "run", "node.json"), "rb") as file:
                node = json.loads(file.read())
        except FileNotFoundError:
            continue
        if os.path.exists(f"/proc/{node['pid']}"):
            found.add(node["api_address"])
    return found


def _storage_paths() -> list[str]:
    text = "" if os.environ.get("STORAGE_PATH_FILE") else os.environ.get("STORAGE_PATH", "")
    if text == os.environ.get("ANVIL_IMAGE_STORAGE_PATH"):
        text = _paths_of_server() or text
    paths = [path for entry in text.split(",") if (path := entry.strip())]
    if "{" in text:
        from anvil.s3.path_ranges import expand_path_ranges

        return [path for entry in paths for path in expand_path_ranges(entry)]
    return paths


def _paths_of_server() -> str:
    """Return the paths that `anvil server` has recorded in this container. See `anvil_site/server_registry.py`."""
    parent, found = os.environ.get("TMPDIR") or "/tmp", []  # noqa: S108
    for directory in (os.path.join(parent, name) for name in os.listdir(parent) if name.startswith("anvil-servers-")):
        for name in (name for name in os.listdir(directory) if name.endswith(".json")):
            with open(os.path.join(directory, name), "rb") as file:
                found.append(json.loads(file.read())["variables"]["STORAGE_PATH"])
    return ",".join(found)


def _fetch(address: str) -> bytes:
    """Send plain HTTP, which a node accepts for its health pages even if it requires TLS."""
    host, _, port = address.replace("[", "").replace("]", "").rpartition(":")
    connection = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET)
    try:
        connection.settimeout(_TIMEOUT_SECONDS)
        connection.connect((_LOOPBACK.get(host, host).encode(), int(port)))
        connection.sendall(b"GET /ready HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n")
        return b"".join(iter(lambda: connection.recv(1 << 16), b""))
    finally:
        connection.close()
