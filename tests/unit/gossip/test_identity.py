"""A proof is worth something for one node, one end of one connection, and nowhere else."""

from __future__ import annotations

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from gossip.identity import InvalidProofError, NodeKey, format_node_id, verify_proof

KEY = NodeKey(Ed25519PrivateKey.from_private_bytes(bytes(range(32))))


def test_a_proof_names_its_node() -> None:
    assert verify_proof(KEY.prove(b"client", b"binding"), b"client", b"binding") == KEY.id
    assert format_node_id(KEY.id) == "kzdvvj2umnduyauf35o36k6kw4"


@pytest.mark.parametrize(("role", "binding"), [(b"server", b"binding"), (b"client", b"another connection")])
def test_a_proof_taken_from_elsewhere_proves_nothing(role: bytes, binding: bytes) -> None:
    with pytest.raises(InvalidProofError, match="for another connection"):
        verify_proof(KEY.prove(b"client", b"binding"), role, binding)


@pytest.mark.parametrize("proof", [b"", b"x" * 95, b"x" * 96, b"x" * 97])
def test_noise_proves_nothing(proof: bytes) -> None:
    with pytest.raises(InvalidProofError):
        verify_proof(proof, b"client", b"binding")
