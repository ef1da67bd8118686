"""Checks that the programs of a database node are installed."""

from __future__ import annotations

import importlib.util
import shutil

from anvil_durability.databases.binaries import EmbeddedPostgresError, find_binaries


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
