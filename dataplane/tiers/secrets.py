"""Encrypts and decrypts the secrets of a remote tier."""

from __future__ import annotations

from dataclasses import dataclass, field

from dataplane.crypto.keys import KEY_BYTES, KeyRing
from dataplane.metadata.models import TierRow


@dataclass(frozen=True, slots=True)
class TierSecrets:
    data_key: bytes = field(repr=False)
    """The key from which the encryption key of each copy is derived. It never changes."""
    secret_key: str = field(repr=False)

    @classmethod
    def of(cls, tier: TierRow, ring: KeyRing) -> TierSecrets:
        """Decrypt a tier's secrets. Raises `EncryptionKeyMissing` or `DecryptionError`."""
        plain = ring.open(tier.key_id, bytes(tier.sealed_secret), secret_context(tier))
        return cls(plain[:KEY_BYTES], plain[KEY_BYTES:].decode())

    def seal_into(self, tier: TierRow, ring: KeyRing) -> None:
        tier.key_id, tier.sealed_secret = ring.seal(self.data_key + self.secret_key.encode(), secret_context(tier))


def secret_context(tier: TierRow) -> str:
    return f"tier:{tier.name}"
