"""Checks that the configured server keys match those of a backup before a restore writes anything."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from anvil_durability.backup.targets.base import BackupFailed
from dataplane.crypto.keys import DecryptionError, KeyRing
from dataplane.errors import EncryptionKeyMissing

_TEXT: Final = b"anvil"
_RESTART_ADVICE: Final = (
    "If this node is new and empty, start again with empty drives and the saved key (docs/operate/back-up.md), or "
    "set the options and start it once with --accept-data-loss."
)


def key_check_values(keys: Mapping[str, bytes], backup_id: str) -> dict[str, str]:
    """Return a check value encrypted with each key, by key id."""
    return {key_id: KeyRing(key_id, keys).seal(_TEXT, _context(backup_id))[1].hex() for key_id in keys}


def first_unusable_key(
    check_values: Mapping[str, str], current_id: str, keys: Mapping[str, bytes], backup_id: str
) -> str | None:
    """Return the id of the first required key that is missing or different, or None if all keys match."""
    ring = KeyRing(current_id, keys)
    for key_id, sealed in check_values.items():
        try:
            ring.open(key_id, bytes.fromhex(sealed), _context(backup_id))
        except DecryptionError, EncryptionKeyMissing:
            return key_id
    return None


def require_keys(check_values: Mapping[str, str], current_id: str, keys: Mapping[str, bytes], backup_id: str) -> None:
    """Raise `BackupFailed`, naming the options to change, if a required key is missing or different."""
    key_id = first_unusable_key(check_values, current_id, keys, backup_id)
    if key_id is None:
        return
    if key_id not in keys:
        raise BackupFailed(
            f"the backup needs the server key {key_id!r}, which no option names: start the nodes with it in "
            "ANVIL_SECRET_ENCRYPTION_KEY and its id in ANVIL_SECRET_ENCRYPTION_KEY_ID, or in "
            f"ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS. {_RESTART_ADVICE}"
        )
    option = "KEY" if key_id == current_id else "PREVIOUS_KEYS"
    raise BackupFailed(
        f"ANVIL_SECRET_ENCRYPTION_{option} has another server key {key_id!r} than the backup: start the nodes "
        f"with that of the cluster that was backed up. {_RESTART_ADVICE}"
    )


def _context(backup_id: str) -> str:
    return f"backup:{backup_id}"
