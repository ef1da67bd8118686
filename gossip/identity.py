"""Derives node IDs from Ed25519 keys, and creates and verifies the proofs of identity used on connections."""

from __future__ import annotations

import base64
import hashlib

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from gossip.core.messages import NODE_ID_BYTES, NodeId

_KEY_BYTES = 32
_SIGNATURE_BYTES = 64
PROOF_BYTES = _KEY_BYTES + _SIGNATURE_BYTES
_CONTEXT = b"anvil node 1 "
"""The domain separation prefix, which prevents these signatures from being reused for another purpose."""


class InvalidProofError(Exception):
    """A peer's proof of identity is not valid for this connection. The message gives the reason."""


class NodeKey:
    """A node's key pair. `id` is derived from the public key."""

    def __init__(self, private: Ed25519PrivateKey) -> None:
        self._private = private
        self._public = private.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw)
        self.id = _id_of(self._public)

    def prove(self, role: bytes, binding: bytes) -> bytes:
        """Return a proof of identity of length `PROOF_BYTES`.

        `role` names this end of the connection, and `binding` is a value that only its two ends know.
        """
        return self._public + self._private.sign(_CONTEXT + role + binding)


def verify_proof(proof: bytes, role: bytes, binding: bytes) -> NodeId:
    """Verify a proof and return the ID of the node that signed it. Raises `InvalidProofError`."""
    if len(proof) != PROOF_BYTES:
        raise InvalidProofError(f"a proof of {len(proof)} bytes; it has {PROOF_BYTES}")
    public, signature = proof[:_KEY_BYTES], proof[_KEY_BYTES:]
    try:
        Ed25519PublicKey.from_public_bytes(public).verify(signature, _CONTEXT + role + binding)
    except InvalidSignature:
        raise InvalidProofError("the signature is not by the key beside it, or for another connection") from None
    return _id_of(public)


def format_node_id(node: NodeId) -> str:
    """Format a node ID for display and storage, as 26 lowercase base32 characters."""
    return base64.b32encode(node).decode().rstrip("=").lower()


def _id_of(public: bytes) -> NodeId:
    return hashlib.sha256(public).digest()[:NODE_ID_BYTES]
