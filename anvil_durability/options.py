"""The options of a node that this package reads. `anvil_site` defines, documents and loads them."""

from __future__ import annotations

from pathlib import Path
from typing import Protocol

from dataplane.contracts.storage import ErasureProfile


class DurabilityOptions(Protocol):
    """A read-only view of a node's `Options`. A server key is its plaintext, or the text in which Vault wrapped it."""

    @property
    def region(self) -> str: ...

    @property
    def storage_paths(self) -> tuple[Path, ...]: ...

    @property
    def embedded_database(self) -> bool: ...

    @property
    def global_database_url(self) -> str | None: ...

    @property
    def regional_database_url(self) -> str | None: ...

    @property
    def allow_empty_database(self) -> bool: ...

    @property
    def lease_lock_mode(self) -> str: ...

    @property
    def cluster_secret(self) -> str | None: ...

    @property
    def opensearch_url(self) -> str | None: ...

    @property
    def min_profile(self) -> ErasureProfile | None: ...

    @property
    def scrub_interval_seconds(self) -> float: ...

    @property
    def metadata_snapshot_interval_seconds(self) -> float: ...

    @property
    def metadata_snapshot_time_percent(self) -> int: ...

    @property
    def secret_encryption_key(self) -> bytes | str | None: ...

    @property
    def secret_encryption_previous_keys(self) -> tuple[tuple[str, bytes | str], ...]: ...

    @property
    def configured_keys(self) -> list[tuple[str, bytes | str]]: ...

    @property
    def secret_keys(self) -> tuple[str, dict[str, bytes]]: ...

    @property
    def vault_transit_key(self) -> str | None: ...

    def open_key(self, key: bytes | str) -> bytes: ...
