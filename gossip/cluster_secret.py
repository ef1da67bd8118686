"""Derives the gossip credentials from the cluster secret.

The derived `name` is sent in cleartext and can be used to test guesses of the secret, so the secret must be random.
"""

from __future__ import annotations

from dataclasses import dataclass

from cryptography.hazmat.primitives.hashes import SHA384
from cryptography.hazmat.primitives.kdf.hkdf import HKDF


@dataclass(frozen=True, slots=True)
class ClusterSecret:
    """The values derived from a cluster secret. Instances with the same `name` represent the same secret."""

    name: str
    """The public identifier of the secret, and therefore of the cluster."""
    key: bytes
    """The pre-shared key for connections. It has 48 bytes, the length of the cipher suite's hash."""


def derive(secret: str) -> ClusterSecret:
    return ClusterSecret(_hkdf(secret, b"anvil gossip name", 10).hex(), _hkdf(secret, b"anvil gossip key", 48))


def _hkdf(secret: str, purpose: bytes, size: int) -> bytes:
    return HKDF(algorithm=SHA384(), length=size, salt=None, info=purpose).derive(secret.encode())
