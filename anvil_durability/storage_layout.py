"""The names of the node's own files in its primary store. Nothing is created or read here."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

NESTED_STORE = ".anvil"
"""The directory in which `anvil server` keeps its store on a volume of MinIO. MinIO would take others for buckets."""


class StorageError(Exception):
    """A storage path is unusable. The message gives the path, the reason and the remedy."""


@dataclass(frozen=True, slots=True)
class StorageLayout:
    """The paths of the node's files under `root`, the primary store.

    The primary store is initially the first entry of STORAGE_PATH, and also holds shards.
    """

    root: Path

    @property
    def postgres(self) -> Path:
        """The directory of the embedded database."""
        return self.root / "postgres"

    @property
    def control_file(self) -> Path:
        """The `pg_control` file, without which the embedded database is unusable."""
        return self.postgres / "data" / "global" / "pg_control"

    @property
    def restoring(self) -> Path:
        """The directory in which the embedded database is rebuilt from a mirror."""
        return self.root / "postgres.restoring"

    @property
    def previewing(self) -> Path:
        """The directory of the temporary copy of the database that `anvil cluster recover` examines."""
        return self.root / "postgres.previewing"

    @property
    def upgrading(self) -> Path:
        """The directory in which the embedded database is converted to a new major version of PostgreSQL."""
        return self.root / "postgres.upgrading"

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
        """The credentials created at the first start, as a file that a shell can source (mode 0600)."""
        return self.root / "credentials.env"

    @property
    def node(self) -> Path:
        """The directory of the node's persistent identity and state."""
        return self.root / "node"

    @property
    def identity(self) -> Path:
        return self.node / "identity.pem"

    @property
    def known_stores(self) -> Path:
        return self.node / "stores.json"

    @property
    def known_mounts(self) -> Path:
        """The file that records which storage paths were mount points."""
        return self.node / "mounts.json"

    @property
    def known_members(self) -> Path:
        """The file that records the last known addresses of the other cluster members."""
        return self.node / "members.json"

    @property
    def recorded_options(self) -> Path:
        """The file that records the options of the node's last start, for its commands."""
        return self.node / "options.json"

    @property
    def run(self) -> Path:
        """The directory of runtime state, which is emptied at each start."""
        return self.root / "run"

    @property
    def logs(self) -> Path:
        """The directory of log lines awaiting delivery to the console."""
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
