"""Manages the keys that sign PersonalDB entries. Private keys are encrypted like all other secrets."""

from __future__ import annotations

import time
from typing import Final

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from anvil.personaldb.format.entries import key_name
from dataplane.crypto.keys import KeyRing
from dataplane.personaldb.postgres.key_rows import SigningKeyRows, StoredSigningKey

_CACHE_SECONDS: Final = 5.0
"""The time for which the current key is cached, and thus for which a revoked key may still sign."""


class SigningKeys:
    """A worker's cache of the signing key. The first key of a region is created on demand."""

    def __init__(self, rows: SigningKeyRows, ring: KeyRing) -> None:
        self._rows = rows
        self._ring = ring
        self._current: tuple[str, Ed25519PrivateKey] | None = None
        self._until = 0.0

    async def current(self) -> tuple[str, Ed25519PrivateKey]:
        """Return the signing key's name and private key. Raises `EncryptionKeyMissing` or `MetadataUnavailable`."""
        if self._current is None or time.monotonic() > self._until:
            usable = [key for key in await self._rows.all() if key.revoked is None]
            stored = usable[-1] if usable else await self._make()
            if self._current is None or self._current[0] != stored.name:
                plain = self._ring.open(stored.server_key_id, stored.sealed_key, secret_context(stored.name))
                self._current = (stored.name, Ed25519PrivateKey.from_private_bytes(plain))
            self._until = time.monotonic() + _CACHE_SECONDS
        return self._current

    async def all(self) -> list[StoredSigningKey]:
        return await self._rows.all()

    async def _make(self) -> StoredSigningKey:
        new = new_key(self._ring)
        await self._rows.add(new)
        return new


def new_key(ring: KeyRing) -> StoredSigningKey:
    private = Ed25519PrivateKey.generate()
    public = private.public_key().public_bytes_raw()
    name = key_name(public)
    return StoredSigningKey(name, public, *ring.seal(private.private_bytes_raw(), secret_context(name)))


def secret_context(name: str) -> str:
    """Return the encryption context that binds an encrypted key to its row."""
    return f"personaldb key:{name}"
