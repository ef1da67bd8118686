"""The names of the node's own files in its primary store. Nothing is created or read here."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path


class StorageError(Exception):
    """A storage path cannot be used. `str()` says which, why and what to do."""


@dataclass(frozen=True, slots=True)
class Layout:
    """`root` is the primary store, at first the first entry of STORAGE_PATH. It also holds shards."""

    root: Path

    @property
    def postgres(self) -> Path:
        """The embedded database."""
        return self.root / "postgres"

    @property
    def control_file(self) -> Path:
        """The embedded database cannot be used without this file."""
        return self.postgres / "data" / "global" / "pg_control"

    @property
    def restoring(self) -> Path:
        """The embedded database while it is rebuilt from a mirror."""
        return self.root / "postgres.restoring"

    @property
    def set_aside(self) -> Path:
        """Outdated databases and secrets, which are never used and which only an operator deletes."""
        return self.root / "set-aside"

    @property
    def secrets(self) -> Path:
        """Generated secrets, one file each (0600)."""
        return self.root / "secrets"

    @property
    def jwt_secret(self) -> Path:
        return self.secrets / "jwt_secret"

    @property
    def secret_encryption_key(self) -> Path:
        return self.secrets / "secret_encryption_key"

    @property
    def credentials(self) -> Path:
        """What a first start made, in a form that shells can source (0600)."""
        return self.root / "credentials.env"

    @property
    def node(self) -> Path:
        """What the node is, for ever."""
        return self.root / "node"

    @property
    def identity(self) -> Path:
        return self.node / "identity.pem"

    @property
    def known_stores(self) -> Path:
        return self.node / "stores.json"

    @property
    def known_mounts(self) -> Path:
        """Which storage paths were mount points."""
        return self.node / "mounts.json"

    @property
    def known_members(self) -> Path:
        """Where other nodes of its cluster were last reached."""
        return self.node / "members.json"

    @property
    def run(self) -> Path:
        """What concerns the running node only; emptied at each start."""
        return self.root / "run"

    @property
    def logs(self) -> Path:
        """Log lines that are on their way to the console."""
        return self.root / "logs"

    @property
    def running_node(self) -> Path:
        return self.run / "node.json"

    @property
    def database_status(self) -> Path:
        return self.run / "database.json"

    @property
    def metrics(self) -> Path:
        return self.run / "metrics"
