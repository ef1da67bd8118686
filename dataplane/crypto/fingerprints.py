"""Computes fingerprints, with which processes compare keys and secrets without storing them."""

from __future__ import annotations

import hmac


def fingerprint_of(secret: bytes) -> str:
    return hmac.digest(secret, b"anvil/v1/key-fingerprint", "sha256")[:8].hex()
