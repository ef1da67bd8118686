"""Determines which of Vault's transit keys a backup depends on."""

from __future__ import annotations

from anvil_durability.backup.manifest import VaultDependency
from anvil_durability.backup.rows.snapshot import Connection
from anvil_durability.options import DurabilityOptions
from dataplane.crypto.vault import CIPHERTEXT, transit_version

_NAMED_KEYS = """
    SELECT key.vault_key, min(substring(encode(version.sealed_key, 'escape') FROM '^vault:v([0-9]{1,9}):')::int)
    FROM control_encryptionkey AS key JOIN control_encryptionkeyversion AS version ON version.key_id = key.id
    WHERE key.vault_key <> '' GROUP BY 1 ORDER BY 1
    """


def find_vault_dependencies(options: DurabilityOptions, control: Connection) -> list[VaultDependency]:
    """Return the transit keys that wrap the server keys, and the named keys in the snapshot of the global database."""
    wrapped = [key for _, key in options.configured_keys if isinstance(key, str)]
    versions = [transit_version(key) for key in wrapped if CIPHERTEXT.fullmatch(key)]
    server = [VaultDependency(options.vault_transit_key or "", min(versions), "server keys")] if versions else []
    return [*server, *(VaultDependency(name, oldest, "named keys") for name, oldest in control.execute(_NAMED_KEYS))]
