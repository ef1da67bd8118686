"""Stores the secrets and options that all members share, and defines what a node asks of one that joins."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from anvil_durability.cluster.membership import ClusterFiles
from anvil_durability.durable_files import make_private_directory, write_private
from anvil_durability.storage_layout import StorageError, StorageLayout

SharedOptions = Mapping[str, str | None]
"""Option values by variable. None stands for a value that the operator must configure on every node."""

SERVER_KEY = "ANVIL_SECRET_ENCRYPTION_KEY"
_CLUSTER_SECRETS = ("CLUSTER_SECRET", "CLUSTER_SECRET_PREVIOUS")
_SECRET_VERSION = "CLUSTER_SECRET_VERSION"  # noqa: S105 - the name of a field
"""A stored value that is not an option. Earlier releases skip it and still read the secrets."""


@dataclass(frozen=True, slots=True)
class VersionedSecrets:
    """The cluster secrets in one phase of a rotation."""

    version: int
    accepted: tuple[str, ...] = field(repr=False)
    """One or two secrets, of which the first one signs."""

    def as_options(self) -> dict[str, str]:
        return {**dict(zip(_CLUSTER_SECRETS, self.accepted, strict=False)), _SECRET_VERSION: str(self.version)}


@dataclass(frozen=True, slots=True)
class JoinPolicy:
    """The conditions that follow from the options of the admitting node."""

    requires_tls: bool
    options_for: Callable[[Mapping[str, str], str], SharedOptions]
    """Return the values for a joining node, or raise `ClusterError`.

    The arguments are the hashes of the values that the node has set, and its region if that is another one.
    """
    configured_secrets: tuple[str, ...] = field(repr=False)
    """The cluster secrets from the options, which apply until the first rotation."""
    pod_secret: Callable[[], str] = str
    """Return the current POD_JOIN_SECRET, or "" if pods may not request tokens."""


def save_shared_options(layout: StorageLayout, shared: SharedOptions) -> None:
    """Write the values. Secrets that a single node generates go into the same files as on such a node."""
    remaining = dict(shared)
    make_private_directory(layout.secrets)
    for variable, path in (("JWT_SECRET", layout.jwt_secret), (SERVER_KEY, layout.secret_encryption_key)):
        if remaining.get(variable) is not None:
            write_private(path, f"{remaining.pop(variable)}\n".encode())
    write_private(ClusterFiles(layout).secrets, json.dumps(remaining, indent=1).encode() + b"\n")


def decode_shared_options(content: bytes, path: Path) -> dict[str, str | None]:
    try:
        return dict(json.loads(content))
    except (ValueError, TypeError) as error:
        raise StorageError(f"{path} is missing or damaged. Copy it from another node of the cluster.") from error


def rotated_secrets(shared: SharedOptions) -> VersionedSecrets | None:
    """Return the cluster secrets among the values, or None before the first rotation, when a node's options apply."""
    if (version := shared.get(_SECRET_VERSION)) is None:
        return None
    return VersionedSecrets(int(version), tuple(text for name in _CLUSTER_SECRETS if (text := shared.get(name))))


def load_rotated_secrets(layout: StorageLayout) -> VersionedSecrets | None:
    """Return the `rotated_secrets` of the stored values. Raises `StorageError` or OSError."""
    return rotated_secrets(load_shared_options(layout))


def save_rotated_secrets(layout: StorageLayout, secrets: VersionedSecrets) -> None:
    """Replace the stored cluster secrets atomically. Raises `StorageError` or OSError."""
    others = {name: text for name, text in load_shared_options(layout).items() if name not in _CLUSTER_SECRETS}
    save_shared_options(layout, {**others, **secrets.as_options()})


def adopt_secrets(layout: StorageLayout, shared: SharedOptions) -> None:
    """Take the secrets of a home that may have been restored with new ones. The server keys stay as they are."""
    replaced = (*_CLUSTER_SECRETS, _SECRET_VERSION, "JWT_SECRET", "DJANGO_SECRET_KEY")
    kept = {name: text for name, text in load_shared_options(layout).items() if name not in replaced}
    save_shared_options(layout, kept | {name: shared[name] for name in replaced if name in shared})


def load_shared_options(layout: StorageLayout) -> SharedOptions:
    path = ClusterFiles(layout).secrets
    return decode_shared_options(path.read_bytes(), path)
