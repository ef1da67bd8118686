"""Stores the secrets and options that all members share, and defines what a node asks of one that joins."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from anvil_durability.cluster.membership import ClusterFiles
from anvil_durability.durable_files import make_private_directory, write_private
from anvil_durability.storage_layout import StorageLayout

SharedOptions = Mapping[str, str | None]
"""Option values by variable. None stands for a value that the operator must configure on every node."""

SERVER_KEY = "ANVIL_SECRET_ENCRYPTION_KEY"


@dataclass(frozen=True, slots=True)
class JoinPolicy:
    """The conditions that follow from the options of the admitting node."""

    requires_tls: bool
    options_for: Callable[[Mapping[str, str]], SharedOptions]
    """Return the values for a joining node, given the hashes of those that it has set. Raises `ClusterError`."""


def save_shared_options(layout: StorageLayout, shared: SharedOptions) -> None:
    """Write the values. Secrets that a single node generates go into the same files as on such a node."""
    remaining = dict(shared)
    make_private_directory(layout.secrets)
    for variable, path in (("JWT_SECRET", layout.jwt_secret), (SERVER_KEY, layout.secret_encryption_key)):
        if remaining.get(variable) is not None:
            write_private(path, f"{remaining.pop(variable)}\n".encode())
    write_private(ClusterFiles(layout).secrets, json.dumps(remaining, indent=1).encode() + b"\n")
